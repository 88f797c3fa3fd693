"""The connections of one attack: thousands in one thread, with or without TLS."""

import asyncio
import collections
import contextlib
import ctypes
import ctypes.util
import os
import socket
import struct
import time

from tests.harness.cluster import waited_s
from tests.harness.wire import encode

# Not the address of the well-behaved clients: the nodes shed the connections of the address that has the most.
SOURCE = "127.0.0.2"
PIECE = 64 << 10
IP_BIND_ADDRESS_NO_PORT = 24  # otherwise bind() searches long for a port among thousands in use

# Python's own module can send neither a KeyUpdate nor padding.
_ssl = ctypes.CDLL(ctypes.util.find_library("ssl"))
_POINTER, _INT = ctypes.c_void_p, ctypes.c_int
for _name, _result, *_arguments in (
    ("TLS_client_method", _POINTER),
    ("SSL_CTX_new", _POINTER, _POINTER),
    ("SSL_new", _POINTER, _POINTER),
    ("SSL_free", None, _POINTER),
    ("SSL_set_bio", None, _POINTER, _POINTER, _POINTER),
    ("SSL_set_block_padding", _INT, _POINTER, ctypes.c_size_t),
    ("SSL_connect", _INT, _POINTER),
    ("SSL_key_update", _INT, _POINTER, _INT),
    ("BIO_s_mem", _POINTER),
    ("BIO_new", _POINTER, _POINTER),
    *((name, _INT, _POINTER, _POINTER, _INT) for name in ("SSL_read", "SSL_write", "BIO_read", "BIO_write")),
):
    getattr(_ssl, _name).restype, getattr(_ssl, _name).argtypes = _result, _arguments
_context = _ssl.SSL_CTX_new(_ssl.TLS_client_method())
_buffer = ctypes.create_string_buffer(PIECE)


def _drain(read, source):
    parts = []
    while (size := read(source, _buffer, PIECE)) > 0:
        parts.append(ctypes.string_at(_buffer, size))
    return b"".join(parts)


async def spend(seconds):
    """Sleeps. Time in which the attacker has no core does not count, or a busy machine would make attacks harmless."""

    def clock():
        return time.monotonic() - waited_s(os.getpid())

    end, latest = clock() + seconds, time.monotonic() + 5 * seconds
    while clock() < end and time.monotonic() < latest:
        await asyncio.sleep(0.05)


class Tls:
    """The client's end of a session, without a socket. The methods return what is to be sent."""

    def __init__(self):
        self.session = _ssl.SSL_new(_context)
        self.incoming, self.outgoing = _ssl.BIO_new(_ssl.BIO_s_mem()), _ssl.BIO_new(_ssl.BIO_s_mem())
        _ssl.SSL_set_bio(self.session, self.incoming, self.outgoing)
        self.established = False

    def __del__(self):
        _ssl.SSL_free(self.session)

    def handshake(self, received=b""):
        _ssl.BIO_write(self.incoming, received, len(received))
        self.established = _ssl.SSL_connect(self.session) == 1
        return _drain(_ssl.BIO_read, self.outgoing)

    def encrypt(self, data, record_bytes=PIECE, padded_bytes=0):
        _ssl.SSL_set_block_padding(self.session, padded_bytes)
        for at in range(0, len(data), record_bytes):
            record = data[at : at + record_bytes]
            _ssl.SSL_write(self.session, record, len(record))
        return _drain(_ssl.BIO_read, self.outgoing)

    def key_updates(self, count, answer_requested):
        for _ in range(count):
            _ssl.SSL_key_update(self.session, answer_requested)
            _ssl.SSL_connect(self.session)
        return _drain(_ssl.BIO_read, self.outgoing)

    def decrypt(self, received):
        """Returns plain text."""
        _ssl.BIO_write(self.incoming, received, len(received))
        return _drain(_ssl.SSL_read, self.session)


class Link:
    """One connection. Its methods raise ConnectionError if the node has closed it."""

    def __init__(self, crowd):
        self.crowd = crowd
        self.tls = None
        self.is_lost = False
        self.socket = socket.socket()
        self.socket.setblocking(False)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        # With the segments of the loopback interface, the kernel would take megabytes of replies off the node's hands.
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1460)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 32 << 10)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 32 << 10)

    async def connect(self, address, tls):
        self.socket.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
        self.socket.bind((SOURCE, 0))
        async with self.crowd.handshakes if tls else contextlib.nullcontext():
            await asyncio.get_running_loop().sock_connect(self.socket, address)
            self.crowd.connections += 1
            if tls:
                self.tls = Tls()
                await self.send_raw(self.tls.handshake())
                while not self.tls.established:
                    await self.send_raw(self.tls.handshake(await self.receive_raw()))

    @contextlib.contextmanager
    def counting_loss(self):
        try:
            yield
        except ConnectionError:
            self.crowd.outcomes["closed"] += not self.is_lost
            self.is_lost = True
            raise

    async def send_raw(self, data):
        with self.counting_loss():
            await asyncio.get_running_loop().sock_sendall(self.socket, data)
        self.crowd.sent += len(data)
        await asyncio.sleep(0)  # a socket that is always ready must not starve the others

    async def receive_raw(self):
        await asyncio.sleep(0)
        with self.counting_loss():
            if not (data := await asyncio.get_running_loop().sock_recv(self.socket, PIECE)):
                raise ConnectionResetError
        self.crowd.received += len(data)
        return data

    async def send(self, data):
        for at in range(0, len(data), PIECE):
            piece = data[at : at + PIECE]
            await self.send_raw(self.tls.encrypt(piece) if self.tls else piece)

    async def receive(self):
        while True:
            data = await self.receive_raw()
            if data := self.tls.decrypt(data) if self.tls else data:
                return data

    async def call(self, *words):
        """For commands with a short reply."""
        await self.send(encode(*words))
        return await self.receive()

    async def read_all(self):
        first = await self.receive()
        self.crowd.outcomes[first.split(b"\r")[0][:60].decode("ascii", "replace") if first[:1] in b"-H" else "reply"] += 1
        while True:
            await self.receive_raw()


class Crowd:
    """Owns the connections and their tasks, and counts what they achieve."""

    def __init__(self):
        self.links = set()
        self.tasks = []
        # A thousand at once would take the attacker all its time before the first one is complete.
        self.handshakes = asyncio.Semaphore(30)
        self.connections = self.sent = self.received = 0
        self.outcomes = collections.Counter()

    def __str__(self):
        outcomes = "".join(f"; {count} x {what}" for what, count in self.outcomes.most_common(3))
        return f"{self.connections} connections, {self.sent >> 10} KiB sent, {self.received >> 10} KiB read{outcomes}"

    def link(self):
        link = Link(self)
        self.links.add(link)
        return link

    def drop(self, link):
        self.links.remove(link)
        link.socket.close()

    def start(self, coroutine):
        async def run():
            with contextlib.suppress(ConnectionError):
                await coroutine

        self.tasks.append(task := asyncio.create_task(run()))
        task.add_done_callback(lambda _: coroutine.close())  # it may be cancelled before it has begun
        return task

    async def close(self):
        for task in self.tasks:
            task.cancel()
        results = await asyncio.gather(*self.tasks, return_exceptions=True)
        for link in list(self.links):
            self.drop(link)
        for result in results:
            if isinstance(result, Exception):
                raise result
