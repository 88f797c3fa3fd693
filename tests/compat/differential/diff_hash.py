"""Commands on hashes, and other commands on keys that hold a hash, for diff_commands.py."""

FIELDS = [b"f", b"g", b"n", b"", b"a field", b"\x00\xff", b"x" * 64, b"y" * 65]

BY_HAND = r"""
FLUSHALL
HSET h a 1 b 2 c 3
HSET h a 4 d 5
HSET h a
HSET h a 1 b
HMSET h a 1 b
HMSET h z 26
HSETNX h a 1
HSETNX h e ''
HGET h a
HGET h nope
HGET absent a
HMGET h a nope e
HMGET absent a b
HGETALL h
HGETALL absent
HKEYS h
HKEYS absent
HVALS h
HLEN h
HLEN absent
HSTRLEN h a
HSTRLEN absent a
HEXISTS h a
HEXISTS h nope
OBJECT ENCODING h
TYPE h
DUMP h
HINCRBY h a 10
HINCRBY h a -10
HINCRBY h e 1
HINCRBY h new 9223372036854775807
HINCRBY h new 1
HINCRBY h new a
HINCRBYFLOAT h f 10.5
HINCRBYFLOAT h f 0.1
HINCRBYFLOAT h f 5.0e3
HINCRBYFLOAT h e 1
HINCRBYFLOAT h f inf
HINCRBYFLOAT h f nan
HINCRBYFLOAT h f a
HINCRBYFLOAT h f 1e4000
HINCRBYFLOAT absent f a
EXISTS absent
HRANDFIELD absent
HRANDFIELD absent 1
HRANDFIELD absent 1 WITHVALUES
HRANDFIELD h a
HRANDFIELD h 0
HRANDFIELD h 100
HRANDFIELD h 100 withvalues
HRANDFIELD h 1 nonsense
HRANDFIELD h 1 withvalues x
HRANDFIELD h -9223372036854775808
HRANDFIELD h 4611686018427387904 WITHVALUES
HSCAN h 0
HSCAN h 0 MATCH ?
HSCAN h 0 MATCH nope COUNT 1000
HSCAN h 0 TYPE hash
HSCAN h 0 COUNT 0
HSCAN h 0 COUNT a
HSCAN h a
HSCAN absent 0
HSCAN absent 0 COUNT a
HSCAN absent a
HDEL h nope
HDEL h a b a
HDEL absent a
COPY h copy
HGETALL copy
RENAME copy moved
HDEL moved c d z e f new
EXISTS moved
SET s text
HGET s a
HSET s a 1
HSET s a
HINCRBY s a x
HINCRBYFLOAT s a x
HRANDFIELD s 0
HRANDFIELD s x
HSCAN s 0 COUNT a
HSCAN s a
GET h
SET h x GET
SET h x NX GET
APPEND h x
INCR h
GETSET h x
MGET h s
STRLEN h
SETRANGE h 0 x
SETRANGE h 0 ''
SETRANGE h -1 x
GETRANGE h a 0
GETRANGE h 0 0
GETEX h
GETEX h EX 0
GETDEL h
INCRBYFLOAT h 1
LCS h s
LCS s h
MSETNX h 1 fresh 2
DEL moved s
GETEX h PERSIST
SET h text
GET h
"""

DESCRIBED = b"""
hset hmset hsetnx hget hmget hgetall hkeys hvals hlen hstrlen hexists hdel hincrby hincrbyfloat hrandfield
hscan
""".split()


def shapes(generator):
    """Random commands. Each one is a function that returns the arguments."""
    r, key, value = generator.random, generator.key, generator.value

    def field():
        return r.choice(FIELDS)

    def fields():
        return [field() for _ in range(r.randrange(1, 4))]

    def pairs():
        return [f() for _ in range(r.randrange(1, 4)) for f in (field, value)]

    return [
        lambda: [r.choice([b"HSET", b"HMSET"]), key()] + pairs(),
        lambda: [b"HSET", key()] + pairs(),
        lambda: [b"HSETNX", key(), field(), value()],
        lambda: [r.choice([b"HGET", b"HEXISTS", b"HSTRLEN"]), key(), field()],
        lambda: [r.choice([b"HDEL", b"HMGET"]), key()] + fields(),
        lambda: [r.choice([b"HGETALL", b"HKEYS", b"HVALS", b"HLEN"]), key()],
        lambda: [b"HINCRBY", key(), field(), r.choice(generator.integers)],
        lambda: [b"HINCRBYFLOAT", key(), field(), r.choice(generator.floats)],
        lambda: [b"HRANDFIELD", key(), b"100"] + r.choice([[], [b"WITHVALUES"]]),
        lambda: [b"HSCAN", key(), b"0", b"COUNT", b"1000"],
    ]
