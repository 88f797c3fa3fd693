"""The attacks of somebody who has neither a password nor the cluster's secret."""

import asyncio
import contextlib
import ctypes
import ctypes.util
import functools
import struct

from tests.harness.any_command import KIB, MIB
from tests.harness.wire import encode
from tests.hostile.crowd import Tls, spend
from tests.hostile.scaled_calls import Call

SECONDS = 3
PORTS = ("client", "standalone", "sentinel", "peer", "http")
REQUESTS = ("arguments", "size", "connections", "unread", "noise")  # in plain text, and above TLS
BELOW_TLS = ("hellos", "long-hellos", "handshakes", "cipher-changes", "key-updates", "short-records", "padding")
KINDS = (*REQUESTS, *(kind + "-tls" for kind in REQUESTS), *BELOW_TLS)

SENTINEL_CALLS = [
    *(("SENTINEL", what, "mymaster") for what in ("MASTER", "REPLICAS", "SENTINELS", "GET-MASTER-ADDR-BY-NAME", "CKQUORUM")),
    *(("SENTINEL", "MASTERS"), ("INFO",), ("COMMAND",), ("COMMAND", "DOCS"), ("PSUBSCRIBE", "*"), ("CLIENT", "LIST")),
]
SENTINEL_COMMANDS = ("subscribe", "psubscribe", "unsubscribe", "publish", "ping", "client setname", "command info", "command docs")
HTTP_PATHS = (b"/", b"/page.js", b"/livez", b"/readyz?verbose", b"/leader", b"/metrics", b"/api/status", b"/api/events")
HELLO, PROOF = 1, 13  # types of frames

_xxh3 = ctypes.CDLL(ctypes.util.find_library("xxhash")).XXH3_64bits_withSeed
_xxh3.restype, _xxh3.argtypes = ctypes.c_uint64, (ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64)


def frame(kind, payload):
    """See server/peer/frame.h."""
    head = struct.pack("<IBBH", len(payload), kind, 1, 0)
    return head + struct.pack("<Q", _xxh3(payload, len(payload), int.from_bytes(head, "little"))) + payload


def record(kind, payload):
    """A TLS record that is not encrypted."""
    return struct.pack(">BHH", kind, 0x0303, len(payload)) + payload


@functools.cache
def unfinished_hello(size, record_bytes):
    hello = b"\1" + size.to_bytes(3, "big") + bytes(size - 1)
    return b"".join(record(22, hello[at : at + record_bytes]) for at in range(0, len(hello), record_bytes))


class Stranger:
    """Each connection repeats its attack until the time is over, and comes back if the node closes it."""

    def __init__(self, crowd, random, address, port, commands):
        self.crowd = crowd
        self.random = random
        self.address = address
        self.port = port
        self.hello = Tls().handshake()
        more = SENTINEL_COMMANDS if port == "sentinel" else ()
        self.commands = commands
        self.served = [command for command in commands if "no_auth" in command.flags or repr(command) in more]

    async def attack(self, kind, describe):
        dimension = kind.removesuffix("-tls")
        clients = self.random.choice((3000, 9000) if dimension in ("connections", "hellos") else (30, 100, 1000))
        describe(f"{clients} at a time")
        if dimension in REQUESTS:
            streams = [self.stream(dimension) for _ in range(12)]
            tls = dimension != kind

            def behave(link):
                return self.send(link, tls, self.random.choice(streams), dimension)
        else:
            behave = getattr(self, kind.replace("-", "_"))
        for _ in range(clients):
            self.crowd.start(self.repeat(behave))
        await spend(SECONDS)

    async def repeat(self, behave):
        while True:
            link = self.crowd.link()
            with contextlib.suppress(ConnectionError):
                await behave(link)
            self.crowd.drop(link)
            await asyncio.sleep(0)

    def stream(self, dimension):
        """What one connection sends. The sizes are on both sides of each limit."""
        size = self.random.choice((200, 4 * KIB - 200, 16 * KIB - 200, 60 * KIB, MIB))
        if dimension == "noise":
            return self.random.choice((self.random.randbytes(size), b"\r\n" * size, b"*0\r\n" * size, b"a " * size))
        if dimension == "connections":
            return self.random.choice((b"", self.request("size", min(size, 16 * KIB))[:-3], self.request("unread", 0)))
        request = self.request(dimension, size)
        return request * (1 + 64 * KIB // len(request))

    def request(self, dimension, size):
        if self.port == "peer":
            if dimension == "size":
                return frame(HELLO, bytes(size)) + frame(PROOF, bytes(32))
            return frame(HELLO, b"") + frame(self.random.randrange(1, 16), bytes(8))
        if self.port == "http":
            headers = {
                "arguments": b"A: b\r\n" * (size // 6),
                "size": b"Authorization: Basic %s\r\n" % (b"YTpi" * (size // 4)),
                "unread": b"",
            }
            return b"GET %s HTTP/1.1\r\nHost: 127.0.0.1\r\n%s\r\n" % (self.random.choice(HTTP_PATHS), headers[dimension])
        if self.port == "sentinel" and dimension == "unread":
            return encode(*self.random.choice(SENTINEL_CALLS))
        call = Call(self.random.choice(self.random.choice((self.served, self.commands))), self.random, distinct=True)
        return call.lengthen(size).encode() if dimension == "size" else call.encode(size * (dimension == "arguments"))

    async def send(self, link, tls, data, dimension):
        await link.connect(self.address, tls)
        if dimension == "connections":
            await link.send(data)
            await link.read_all()
        while True:
            await link.send(data)

    async def hellos(self, link):
        """The node computes its half of the handshake, and waits for the other half."""
        await link.connect(self.address, tls=False)
        await link.send(self.hello)
        while True:
            await link.receive()

    async def long_hellos(self, link):
        size, record_bytes = self.random.choice((8 * KIB - 100, 16 * KIB, 128 * KIB)), self.random.choice((1, 16 * KIB))
        await link.connect(self.address, tls=False)
        await link.send(unfinished_hello(size, record_bytes))
        await link.read_all()

    async def handshakes(self, link):
        await link.connect(self.address, tls=True)

    async def cipher_changes(self, link):
        """TLS 1.3 ignores these records during the handshake."""
        await link.connect(self.address, tls=False)
        await link.send(self.hello)
        while True:
            await link.send(record(20, b"\1") * 10_000)

    async def key_updates(self, link):
        await link.connect(self.address, tls=True)
        answer_requested = self.random.randrange(2)
        while True:
            await link.send_raw(link.tls.key_updates(600, answer_requested))

    async def short_records(self, link, padded_bytes=0, records=1000):
        await link.connect(self.address, tls=True)
        data = self.request("size", 4 * KIB - 200)
        while True:
            for at in range(0, len(data), records):
                await link.send_raw(link.tls.encrypt(data[at : at + records], 1, padded_bytes))

    async def padding(self, link):
        await self.short_records(link, padded_bytes=16 * KIB, records=8)
