"""Runs the README's worker on a RabbitMQ cluster, and causes the faults that its test requests.

The test is `tokio/tests/contract/cluster.rs`. For each request it connects to a control port and
writes one line, such as `freeze 1`. The response is `ok`, or the reason for a failure.
"""

import json
import re
import socketserver
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from harness.contract import SUITE
from harness.ports import Ports
from harness.process import ProcessError, output_of
from peers.broker import broker
from peers.cluster import Node, cluster

# The worker's queues have fixed names, so each case needs a virtual host of its own.
VIRTUAL_HOSTS = [f"{fault}-{route}" for fault in ("drain", "freeze", "kill") for route in ("direct", "brokers")]
WORKER_QUEUES = ("jobs", "results")
TIMEOUT = 1800


def check_cluster(folder: Path, ports: Ports) -> str:
    """Runs the test on three nodes and two brokers, and returns its table."""
    with ExitStack() as servers:
        rabbit = servers.enter_context(cluster(folder, ports, VIRTUAL_HOSTS))
        brokers = [
            servers.enter_context(broker(node.folder.name, folder, ports, node.amqp)) for node in rabbit.nodes[:2]
        ]
        control = ports.take()
        servers.enter_context(_serving_requests(control, rabbit.nodes))
        env = {
            "STOMP_CLUSTER_CONTROL": str(control),
            "STOMP_CLUSTER_NODES": ",".join(str(node.stomp) for node in rabbit.nodes),
            "STOMP_CLUSTER_BROKERS": ",".join(str(broker.tcp) for broker in brokers),
        }
        status, out, err = output_of([*SUITE, "--show-output", "cluster::"], env, TIMEOUT)
    table = re.findall(r"^\|.*", out, re.MULTILINE)
    if status != 0 or len(table) != 2 + len(VIRTUAL_HOSTS):
        raise ProcessError(f"the worker failed on the cluster:\n{out}{err}")
    print(f"ok    cluster  {rabbit.name}", flush=True)
    return "\n".join(table)


@contextmanager
def _serving_requests(port: int, nodes: list[Node]) -> Iterator[None]:
    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            request = self.rfile.readline().decode().strip()
            try:
                _perform(request, nodes)
            except (OSError, ProcessError) as error:
                self.wfile.write(str(error).encode())
            else:
                print(f"      cluster  {request}", flush=True)
                self.wfile.write(b"ok")

    class Server(socketserver.TCPServer):
        allow_reuse_address = True

    with Server(("127.0.0.1", port), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


def _perform(request: str, nodes: list[Node]) -> None:
    action, index, *arguments = request.split()
    actions: dict[str, Callable[..., None]] = {
        "check": _check_queues,
        "drain": Node.drain,
        "revive": Node.revive,
        "freeze": Node.freeze,
        "thaw": Node.thaw,
        "kill": Node.kill,
    }
    actions[action](nodes[int(index)], *arguments)


def _check_queues(node: Node, virtual_host: str) -> None:
    """Checks that the worker's queues are replicated to three nodes, and that `node` leads at least one."""
    columns = ("name", "type", "leader", "members")
    listing = node.run("rabbitmqctl", "list_queues", "--vhost", virtual_host, "--formatter", "json", *columns)
    queues = [queue for queue in json.loads(listing) if queue["name"] in WORKER_QUEUES]
    replicated = [queue for queue in queues if queue["type"] == "quorum" and len(queue["members"]) == 3]
    if len(replicated) != len(WORKER_QUEUES):
        raise ProcessError(f"expected quorum queues with three members in {virtual_host}: {listing}")
    if not any(queue["leader"] == node.name for queue in queues):
        raise ProcessError(f"{node.name} leads none of the worker's queues in {virtual_host}: {listing}")
