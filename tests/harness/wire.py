"""The Redis protocol for the tests. It is simple, so that nothing is retried or hidden."""

import socket
import threading
import time

from tests.harness import tolerance

CRLF = b"\r\n"

# These errors say that the command has had no effect, and will have none.
DEFINITE = ("MOVED", "ASK", "CLUSTERDOWN", "TRYAGAIN", "LOADING", "READONLY", "MASTERDOWN", "NOREPLICAS")


class ErrorReply(str):
    """An error reply as a value, such as "MOVED 7 127.0.0.1:7002"."""

    def __bool__(self):
        # Either answer would let an error satisfy some assertion: assertTrue(reply) or assertFalse(reply).
        raise AssertionError(f"an error reply was used as a condition: {self}")

    @property
    def code(self):
        return self.split(" ", 1)[0]

    @property
    def definite(self):
        return self.code in DEFINITE


class ConnectionLost(Exception):
    pass


def encode(*args):
    parts = [b"*%d\r\n" % len(args)]
    for arg in args:
        if not isinstance(arg, bytes):
            arg = str(arg).encode()
        parts.append(b"$%d\r\n%s\r\n" % (len(arg), arg))
    return b"".join(parts)


def moved_to(reply):
    """The address in a MOVED error, or None."""
    if isinstance(reply, ErrorReply) and reply.code == "MOVED":
        host, port = reply.split()[2].rsplit(":", 1)
        return host, int(port)
    return None


class Connection:
    """One connection, for RESP2 and RESP3. A read that takes longer than `timeout` raises an error. `tls`: an
    ssl.SSLContext."""

    def __init__(self, address, timeout=None, tls=None):
        timeout = timeout or 10 * tolerance.slowdown()
        self.address = address
        if isinstance(address, str):  # the path of a unix socket
            self.socket = socket.socket(socket.AF_UNIX)
            self.socket.settimeout(timeout)
            self.socket.connect(address)
        else:
            self.socket = socket.create_connection(address, timeout=timeout)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_hostname=address[0])
        self.buffer = b""
        self.at = 0

    def close(self):
        self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def send_raw(self, data):
        try:
            self.socket.sendall(data)
        except (ConnectionError, BrokenPipeError) as error:
            raise ConnectionLost(str(error)) from error

    def send(self, *args):
        self.send_raw(encode(*args))

    def call(self, *args):
        self.send(*args)
        return self.read()

    def pipeline(self, commands):
        """Sends all commands and reads replies at the same time. Returns the replies that have arrived. If there
        are fewer replies than commands, the connection was lost."""
        data = b"".join(encode(*command) for command in commands)
        return self.pipeline_raw(data, len(commands))

    def pipeline_raw(self, data, count):
        def send():
            try:
                self.socket.sendall(data)
            except OSError:
                pass  # the reader notices the same loss

        sender = threading.Thread(target=send, daemon=True)
        sender.start()
        if hasattr(self.socket, "cipher"):  # TLS is for one thread at a time, so the commands must fit into the buffers
            sender.join()
        replies = []
        try:
            while len(replies) < count:
                replies.append(self.read())
        except ConnectionLost:
            pass
        sender.join(timeout=10)
        return replies

    def _more(self):
        if self.at > 65536:
            self.buffer = self.buffer[self.at :]
            self.at = 0
        try:
            data = self.socket.recv(262144)
        except socket.timeout:
            raise TimeoutError(f"no reply from {self.address} within {self.socket.gettimeout()} s")
        except ConnectionError as error:
            raise ConnectionLost(str(error)) from error
        if not data:
            raise ConnectionLost("closed by the server")
        self.buffer = self.buffer + data

    def _line(self):
        while True:
            end = self.buffer.find(CRLF, self.at)
            if end >= 0:
                line = self.buffer[self.at : end]
                self.at = end + 2
                return line
            self._more()

    def _exactly(self, count):
        while len(self.buffer) - self.at < count:
            if count > 1 << 20:
                return self._large(count)
            self._more()
        data = self.buffer[self.at : self.at + count]
        self.at += count
        return data

    def _large(self, count):
        """Reads a large bulk string in linear time."""
        parts = [self.buffer[self.at :]]
        have = len(parts[0])
        self.buffer, self.at = b"", 0
        while have < count:
            data = self.socket.recv(min(1 << 20, count - have))
            if not data:
                raise ConnectionLost("closed by the server")
            parts.append(data)
            have += len(data)
        return b"".join(parts)

    def read(self):
        line = self._line()
        kind, rest = line[:1], line[1:]
        if kind == b"+":
            return rest.decode()
        if kind == b"-":
            return ErrorReply(rest.decode(errors="replace"))
        if kind == b":":
            return int(rest)
        if kind in (b"$", b"="):
            size = int(rest)
            if size < 0:
                return None
            data = self._exactly(size + 2)
            if data[-2:] != CRLF:
                raise AssertionError(f"a bulk of {size} bytes does not end with CRLF: {data[-20:]!r}")
            return data[:-2]
        if kind in (b"*", b"~", b">"):
            size = int(rest)
            return None if size < 0 else [self.read() for _ in range(size)]
        if kind == b"%":
            return [self.read() for _ in range(2 * int(rest))]
        if kind == b"_":
            return None
        if kind == b"#":
            return rest == b"t"
        if kind == b",":
            return float(rest)
        raise AssertionError(f"not a reply: {line[:100]!r}")

    def skim(self):
        """Like read(), for replies of any length and depth. Returns only a string or an error that ends the reply."""
        missing, value = 1, None
        while missing > 0:
            line = self._line()
            missing -= 1
            kind, rest = line[:1], line[1:]
            if kind in b"$=" and int(rest) >= 0:
                value = self._exactly(int(rest) + 2)[:-2]
            elif kind in b"*~>%":
                missing += max(0, int(rest)) * (2 if kind == b"%" else 1)
                value = None
            elif kind == b"-":
                value = ErrorReply(rest.decode(errors="replace"))
            elif kind not in b"+:_#,($=":
                raise AssertionError(f"not a reply: {line[:100]!r}")
        return value

    def closed_within(self, seconds):
        """Whether the server closes this connection in time. Bytes that still arrive are dropped."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.socket.settimeout(max(0.01, end - time.monotonic()))
            try:
                if not self.socket.recv(65536):
                    return True
            except socket.timeout:
                return False
            except ConnectionError:
                return True
        return False
