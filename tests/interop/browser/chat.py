"""Uses the page of the axum chat example in headless Chromium.

Usage: chat.py CHAT_BINARY. NODE_PATH names a node_modules folder that contains @stomp/stompjs.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

TIMEOUT_SECONDS = 120
FLAGS = [
    "--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run",
    "--disable-background-networking", "--disable-component-update", "--disable-sync",
    "--remote-debugging-pipe",
]


class Tab:
    """One user's tab, controlled through the DevTools protocol."""

    def __init__(self, browser: "subprocess.Popen[bytes]", url: str) -> None:
        self.browser = browser
        self.session: dict[str, str] = {}
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", targetId=target["targetId"], flatten=True)
        self.call("Page.navigate", url=url)
        self.wait_for("document.forms.join?.onsubmit != null")

    def call(self, method: str, **params: object) -> Any:
        requests, replies = self.browser.stdin, self.browser.stdout
        assert requests and replies
        requests.write(json.dumps({"id": 1, "method": method, "params": params, **self.session}).encode() + b"\0")
        requests.flush()
        while True:
            reply = json.loads(b"".join(iter(lambda: replies.read(1) or sys.exit("Chromium exited"), b"\0")))
            if "id" in reply:
                assert "result" in reply and "exceptionDetails" not in reply["result"], reply
                return reply["result"]

    def evaluate(self, script: str) -> object:
        return self.call("Runtime.evaluate", expression=script, returnByValue=True)["result"].get("value")

    def wait_for(self, script: str) -> object:
        while not (value := self.evaluate(script)):
            time.sleep(0.05)
        return value

    def submit(self, form: str, **fields: str) -> None:
        for name, value in fields.items():
            self.evaluate(f"document.forms.{form}.{name}.value = {json.dumps(value)}")
        self.evaluate(f"document.querySelector('#{form} button').click()")

    def join(self, user: str, passcode: str, topic: str) -> object:
        self.submit("join", user=user, passcode=passcode, topic=topic)
        return self.wait_for("document.getElementById('state').textContent")

    def posts(self) -> object:
        return self.wait_for("[...document.querySelectorAll('li')].map(it => it.textContent)")


@contextmanager
def running(command: list[str], **options: Any) -> Iterator["subprocess.Popen[bytes]"]:
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, **options) as process:
        try:
            yield process
        finally:
            process.terminate()


def check(ann: Tab, bob: Tab, eve: Tab) -> None:
    assert eve.join("eve", "guess", "tea") == "wrong name or passcode"
    assert eve.join("eve", "hush", "coffee") == "joined /topic/coffee"
    assert ann.join("Änn", "hush", "tea") == bob.join("bob", "hush", "tea") == "joined /topic/tea"
    ann.submit("post", text="<b>grüße</b> ☕")
    assert ann.posts() == bob.posts() == ["Änn: <b>grüße</b> ☕"]
    eve.submit("post", text="anyone?")
    assert eve.posts() == ["eve: anyone?"]


def time_out(*_: object) -> None:
    raise TimeoutError(f"no result within {TIMEOUT_SECONDS} s")


def main() -> None:
    signal.signal(signal.SIGALRM, time_out)
    signal.alarm(TIMEOUT_SECONDS)
    chat = [str(Path(sys.argv[1]).resolve()), "127.0.0.1:0"]
    # Chromium expects the DevTools pipes as file descriptors 3 and 4.
    chromium = ["sh", "-c", 'exec chromium "$@" 3<&0 4>&1 >/dev/null 2>&1', "sh", *FLAGS]
    with (
        tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile,
        running(chat, cwd=Path(os.environ["NODE_PATH"]).parent, env={**os.environ, "CHAT_PASSCODE": "hush"}) as server,
        running([*chromium, f"--user-data-dir={profile}", "about:blank"]) as browser,
    ):
        assert server.stdout
        url = server.stdout.readline().decode().split()[-1]
        check(*(Tab(browser, url) for _ in range(3)))
    print("login, topics and posts work in Chromium")


if __name__ == "__main__":
    main()
