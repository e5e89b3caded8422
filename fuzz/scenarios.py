"""Starting points for the states that no capture reaches, and that a fuzzer is slow to find."""

from itertools import product

# Heart-beats, during which the scripted application makes its requests.
PAUSE = b"\n" * 150

# What a client sends to the `server` target.
CLIENTS = [
    b"CONNECT\naccept-version:%s\nhost:h\\t\nlogin:%s\npasscode:a\\\\b\n\n\0" % (version, login)
    + b"SUBSCRIBE\nid:0\ndestination:/a\nack:client\n\n\0"
    + PAUSE
    + b"ACK\nid:a1-0\nsubscription:0\nmessage-id:p%3A1-0\n\n\0"
    for version, login in [(b"1.0", b"a\\cb"), (b"1.1", b"a\\cb\\r"), (b"1.1,1.2", b"a\\r\\nb\\cc")]
] + [
    b"CONNECT\naccept-version:1.2\nhost:h\n\n\0"
    + b"SUBSCRIBE\nid:0\ndestination:/a\nack:client\n\n\0SUBSCRIBE\ndestination:/a\nack:client\n\n\0"
    + PAUSE
    + b"UNSUBSCRIBE\ndestination:/a\n\n\0ACK\nid:a1-0\n\n\0UNSUBSCRIBE\ndestination:/a\n\n\0"
]

# Transactions whose frames have unusual spellings, because COMMIT decodes them again.
TRANSACTIONS = [
    b"CONNECT\naccept-version:%s\nhost:h\n\n\0" % version
    + b"SUBSCRIBE\nid:0\ndestination:/a\nack:client\n\n\0BEGIN\ntransaction:t\n\n\0"
    + b"SEND\r\ndestination:/a\r\ntransaction:t\r\nk: a\\cb:\xc3\xa9\r\n\r\nx\0"
    + b"SEND\ndestination:/a\ntransaction:t\ncontent-length:3\ncontent-length:3\n\na\0b\0"
    + PAUSE
    + b"ACK\nid:a1-0\nsubscription:0\nmessage-id:1-0\ncontent-length:3\ntransaction:t\n\n\0"
    + b"COMMIT\ntransaction:t\n\n\0"
    for version in (b"1.0", b"1.1", b"1.2")
]

PLANNER_SESSIONS = [
    b"B\tdestination:/topic/a\tid:1\tdurable:true\tauto-delete:false\nU\tid:1\tdurable:true\nU\tid:1",
    b"B\tdestination:/queue/a\tauto-delete:true\nU\tdestination:/queue/a\tdurable:true\nU\tdestination:/queue/a",
    b"B\tdestination:/queue/a\tid:1\tx-priority:1\tx-stream-offset:offset=1\tx-stream-filter:a,b\nC\tT_1\nC\tT_1",
    b"".join(b"S\tdestination:/queue/a\treply-to:/temp-queue/%c\n" % name for name in b"aabc")
    + b"U\tid:/temp-queue/a\nC\tT_/temp-queue/a\nS\tdestination:/queue/a\treply-to:/temp-queue/a",
]

# A SEND on STOMP 1.2 whose `content-length` is copied, and then follows the body unless it is set or removed.
BUILDER_EDITS = [
    b"\2\3" + b"\xff".join([b"a", b"1", b"content-length", b"2", b"a", b"2", b"\xfb", b"", *edit, b"\xfc", b"x", b"hi"])
    for edit in [(b"\xfea", b"3"), (b"\xfeb", b"3"), (b"\xfda", b""), (b"\xfecontent-length", b"2")]
]

SUBPROTOCOLS = [b"v10.stomp, v11.stomp,\tv12.stomp", b"mqtt\n v11.stomp \n\nV12.STOMP"]


def brokers() -> list[bytes]:
    """Returns what a broker sends to the `client` target, on two connections."""
    connected = b"CONNECTED\nversion:%s\n\n\0" + PAUSE
    message = b"MESSAGE\nsubscription:%d\nmessage-id:1\ndestination:/a\n%s\n\n\0"
    endings = [
        b"RECEIPT\nreceipt-id:renewal-1\n\n\0ERROR\n\n\0",
        b"ERROR\nreceipt-id:renewal-1\n\n\0",
        b"ERROR\nmessage:Subscription not found\n\n\0",
        b"".join(message % (number, b"browser:end") for number in range(3)),
        b"".join(message % (number, b"ack:1") for number in range(3)),
    ]
    first = connected % b"1.2" + message % (0, b"ack:1") + b"<reconnect>"
    return [first + connected % version + ending for version, ending in product([b"1.1", b"1.2"], endings)]
