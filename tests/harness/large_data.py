"""Gigabytes of test data, for little processor time.

A dataset consists of numbered blocks, which differ only in the names of their keys. The requests and the expected replies
are therefore encoded once, and replies are compared as bytes instead of being parsed."""

import os
import random
import struct
import threading
import time
from contextlib import suppress

from tests.harness.wire import ConnectionLost, encode

BLOCK_BYTES = 1_200_000  # the approximate memory use of a block of either kind
NUMBER = "#####"  # stands for the block's number in the name of a key
DAY_S = 86400


def blocks_in(gigabytes):
    return max(1, round(gigabytes * 1e9 / BLOCK_BYTES))


def numbered(template, block):
    assert block < 10 ** len(NUMBER), "the dataset has too many blocks"
    return template.replace(NUMBER.encode(), b"%05d" % block)


def bulk_string(text):
    return f"${len(text)}\r\n{text}\r\n".encode()


class Pipeline:
    """Commands for any block, each with the exact reply that it must get."""

    def __init__(self, pairs):
        self.commands, self.replies = zip(*pairs)
        self.requests = b"".join(encode(*command) for command in self.commands)
        self.expected = b"".join(self.replies)

    def run(self, connection, block):
        def send():
            with suppress(OSError):  # the reader notices the same loss
                connection.socket.sendall(requests)

        requests = numbered(self.requests, block)
        threading.Thread(target=send, daemon=True).start()
        offset = 0
        while offset < len(self.expected):
            if not (received := connection.socket.recv(1 << 18)):
                raise ConnectionLost("closed by the server")
            assert self.expected.startswith(received, offset), self._difference(block, self.expected[:offset] + received)
            offset += len(received)

    def _difference(self, block, received):
        offset = 0
        for (name, key, *_), reply in zip(self.commands, self.replies):
            if (actual := received[offset : offset + len(reply)]) != reply:
                start = max(0, len(os.path.commonprefix([actual, reply])) - 20)
                key = numbered(key.encode(), block).decode()
                return f"{name} {key}: expected {reply[start:][:100]}, but got {received[offset + start:][:100]}"
            offset += len(reply)
        return f"got a reply without a request: {received[offset:][:100]}"


class Strings:
    """Keys of 16 bytes, with values of 64 bytes and a TTL of one to two days."""

    name = "strings"
    keys_per_block = 10_000

    def __init__(self):
        rng = random.Random(1)
        self.entries = [
            (f"token:{NUMBER}:{i:04}", rng.randbytes(32).hex(), rng.randrange(DAY_S, 2 * DAY_S)) for i in range(self.keys_per_block)
        ]
        keys, values, _ = zip(*self.entries)
        self.writes = Pipeline((("SET", key, value, "EX", ttl_s), b"+OK\r\n") for key, value, ttl_s in self.entries)
        self.reads = Pipeline([(("MGET", *keys), encode(*values))])

    def write_dump(self, path, blocks):
        """Writes an RDB file without a checksum, as Redis does with `rdbchecksum no`."""
        now_s, keys = int(time.time()), blocks * self.keys_per_block
        record = struct.Struct("<BQB B16s 2s64s")  # the opcode and time of the expiry, the type; the key; the value
        template = bytearray().join(
            record.pack(0xFC, (now_s + ttl_s) * 1000, 0, 16, key.encode(), b"\x40\x40", value.encode()) for key, value, ttl_s in self.entries
        )
        with open(path, "wb") as file:
            file.write(b"REDIS0010\xfe\0\xfb" + struct.pack(">BIBI", 0x80, keys, 0x80, keys))
            for block in range(blocks):
                records = numbered(template, block)
                # Equal expiry times would make the expiry index unrealistically cheap to build, so vary their two low bytes.
                for position in 1, 2:
                    records[position :: record.size] = random.randbytes(self.keys_per_block)
                file.write(records)
            file.write(b"\xff" + bytes(8))


class Mixed:
    """Hashes of 20 fields, sorted sets of 50 and 2,000 members, and streams of 2,000 entries."""

    name = "mixed"
    HASHES = 1000

    def __init__(self):
        self.rng = random.Random(1)
        keys = [
            *(self._hash(f"user:{NUMBER}:{i}") for i in range(self.HASHES)),
            *(self._sorted_set(f"feed:{NUMBER}:{i}", 50) for i in range(150)),
            self._sorted_set(f"board:{NUMBER}", 2000),
            self._stream(f"events:{NUMBER}"),
        ]
        self.keys_per_block = len(keys)
        self.writes = Pipeline(write for writes, _ in keys for write in writes)
        self.reads = Pipeline(read for _, read in keys)

    def restores(self, connection):
        """A pipeline with the effect of `writes`, at half the cost for the server. The server must already have block 0."""
        keys = [key for _, key, *_ in self.reads.commands]
        payloads = connection.pipeline([("DUMP", numbered(key.encode(), 0)) for key in keys])
        return Pipeline((("RESTORE", key, 0, payload), b"+OK\r\n") for key, payload in zip(keys, payloads, strict=True))

    @classmethod
    def random_hash(cls, blocks):
        return f"user:{random.randrange(blocks):05}:{random.randrange(cls.HASHES)}"

    def _fields(self, count):
        return [word for i in range(count) for word in (f"field{i}", self.rng.randbytes(10).hex())]

    # Each of the following returns the writes that create the key, and a read of its whole value.

    def _hash(self, key):
        fields = self._fields(20)
        return [(("HSET", key, *fields), b":20\r\n")], (("HGETALL", key), encode(*fields))

    def _sorted_set(self, key, count):
        pairs = [(self.rng.randrange(10**9), self.rng.randbytes(8).hex()) for _ in range(count)]
        write = ("ZADD", key, *(word for pair in pairs for word in pair)), b":%d\r\n" % count
        return [write], (("ZRANGE", key, 0, -1, "WITHSCORES"), encode(*(word for pair in sorted(pairs) for word in reversed(pair))))

    def _stream(self, key):
        entries = {f"{1_800_000_000_000 + i // 200}-{i % 200}": self._fields(5) for i in range(2000)}
        writes = [(("XADD", key, entry_id, *fields), bulk_string(entry_id)) for entry_id, fields in entries.items()]
        listed = b"".join(b"*2\r\n" + bulk_string(entry_id) + encode(*fields) for entry_id, fields in entries.items())
        return writes, (("XRANGE", key, "-", "+"), b"*%d\r\n" % len(entries) + listed)
