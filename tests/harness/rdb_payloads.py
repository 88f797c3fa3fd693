"""Payloads for RESTORE that are small, and describe very large values."""

import struct


def _crc_of(byte):
    for _ in range(8):
        byte = byte >> 1 ^ (0x95AC9329AC4BC9B5 if byte & 1 else 0)
    return byte


_CRC_TABLE = [_crc_of(byte) for byte in range(256)]


def crc64(data):
    """The checksum at the end of RDB files and payloads."""
    crc = 0
    for byte in data:
        crc = _CRC_TABLE[(crc ^ byte) & 0xFF] ^ crc >> 8
    return crc


def _payload(body, version=10):
    body += struct.pack("<H", version)
    return body + struct.pack("<Q", crc64(body))


def _length(number):
    return b"\x80" + struct.pack(">I", number)


def _compressed(head, unit, times, tail):
    """The string head + unit * times + tail, compressed with LZF."""

    def literal(text):
        parts = (text[at : at + 32] for at in range(0, len(text), 32))
        return b"".join(bytes([len(part) - 1]) + part for part in parts)

    references, rest = divmod(len(unit) * (times - 1), 264)
    last = (unit * 264)[-rest:] if rest else b""
    packed = literal(head + unit) + bytes([0xE0, 255, len(unit) - 1]) * references + literal(last + tail)
    return b"\xc3" + _length(len(packed)) + _length(len(head) + len(unit) * times + len(tail)) + packed


def _numbers(*numbers):
    """Elements of a listpack."""
    return b"".join(bytes([n, 1]) if 0 <= n < 128 else b"\xf4" + struct.pack("<q", n) + b"\x09" for n in numbers)


def _listpack(head, unit, times, tail):
    size = 6 + len(head) + len(unit) * times + len(tail) + 1
    return _compressed(struct.pack("<IH", size, 0xFFFF) + head, unit, times, tail + b"\xff")


def _stream(listpack, entries):
    """Each entry has a listpack of its own. Their IDs are 1-0, 2-0 and so on."""
    nodes = b"".join(b"\x10" + struct.pack(">QQ", i + 1, 0) + listpack for i in range(entries))
    count = _length(entries)
    # The length; the last, the first and the last deleted ID; the entries ever added; no groups.
    return _payload(b"\x13" + count + nodes + count + count + b"\0" + b"\1\0" + b"\0\0" + count + b"\0")


def long_string(size):
    return _payload(b"\0" + _compressed(b"", b"x", size, b""))


def _list(element, thousands):
    node = b"\2" + _listpack(b"", element, 1000, b"")
    return _payload(b"\x12" + _length(thousands) + node * thousands)


def list_of_numbers(thousands):
    """An element has 10 bytes in its listpack, and 20 digits as text."""
    return _list(_numbers(-1234567890123456789), thousands)


def list_of_text(thousands):
    """An element has 200 bytes."""
    return _list(b"\xe0\xc8" + b"x" * 200 + b"\x01\xca", thousands)


def stream_of_numbers(entries):
    """Each entry has 50,000 fields, whose names and values take 2 MB as text."""
    fields = 50_000
    head = _numbers(1, 0, 0, 0, 0, 0, 0, fields)
    return _stream(_listpack(head, _numbers(-1234567890123456789), 2 * fields, _numbers(4 + 2 * fields)), entries)


def stream_with_long_value(size):
    """`size`: from 2 MiB to 255 MiB."""
    head = _numbers(1, 0, 1) + b"\x81f\x02" + _numbers(0, 2, 0, 0) + b"\xf0" + struct.pack("<I", size)
    back_length = bytes([(size + 5) >> 21, *((size + 5) >> shift & 127 | 128 for shift in (14, 7, 0))])
    return _stream(_listpack(head, b"x", size, back_length + _numbers(4)), 1)


def stream_with_producers(producers, messages_max):
    """An empty stream of Redis 8.6. `producers`: pairs of a name and the names of its messages."""
    body = b"\x1a" + bytes(10) + _length(100) + _length(messages_max) + _length(len(producers))
    for producer, messages in producers:
        body += _length(len(producer)) + producer + _length(len(messages))
        body += b"".join(_length(len(name)) + name + b"\1\1" for name in messages)
    return _payload(body + b"\0\0", version=13)
