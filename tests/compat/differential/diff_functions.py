"""Functions for diff_redis.py: libraries and calls that were written by hand, and random ones."""

import random
import re

# Each line is the code of a library, after "#!lua name=lib" and a line end. Then its function g is called.
LIBRARIES = r"""
x(
a = 1
error('x')
return redis.call('ping')
return redis.setresp(3)
return math.random()
local x = redis.y
redis.x = 1
redis.log(1)
redis.log(redis.LOG_NOTICE, 'loaded')
return ('x'):rep(3) .. type(redis.REDIS_VERSION)
redis.register_function()
redis.register_function('g')
redis.register_function('g', 5)
redis.register_function(nil, redis.log)
redis.register_function('g', redis.log, {})
redis.register_function('', redis.log)
redis.register_function('a-b', redis.log)
redis.register_function('a\0b', redis.log)
redis.register_function('g', redis.log) redis.register_function('g', redis.log)
redis.register_function('g', redis.log)
redis.register_function(5, redis.log)
redis.register_function{}
redis.register_function{function_name='g'}
redis.register_function{callback=redis.log}
redis.register_function{function_name={}, callback=redis.log}
redis.register_function{function_name='g', callback='x'}
redis.register_function{function_name='g', callback=redis.log, description={}}
redis.register_function{function_name='g', callback=redis.log, description=5}
redis.register_function{function_name='g', callback=redis.log, description=''}
redis.register_function{FUNCTION_NAME='g', Callback=redis.log, flags='x'}
redis.register_function{function_name='g', callback=redis.log, flags={'x'}}
redis.register_function{function_name='g', callback=redis.log, flags={5}}
redis.register_function{function_name='g', callback=redis.log, flags={redis.log}}
redis.register_function{function_name='g', callback=redis.log, flags={}}
redis.register_function{function_name='g', callback=redis.log, other=1}
redis.register_function{function_name='g', callback=redis.log, 1}
redis.register_function{[redis.log]='g'}
redis.register_function{function_name='g', callback=function() return 1 end, flags={'NO-WRITES', 'allow-stale', 'allow-oom', 'allow-cross-slot-keys'}}
redis.register_function{function_name='g', callback=function() return redis.call('set', 'a', '1') end, flags={'no-writes'}}
redis.register_function{function_name='g', callback=function() return redis.call('get', 'absent') end, flags={'no-writes', x='y'}, description='d'}
redis.register_function('g', function(keys, args) return {#keys, #args, keys[1], args[1]} end)
redis.register_function('g', function(keys, args) return redis.call('set', keys[1], args[1]) end)
redis.register_function('g', function(keys) return redis.call('get', keys[1]) end)
redis.register_function('g', function() error('x') end)
redis.register_function('g', function() error({err='MY x'}) end)
redis.register_function('g', function() return redis.call('nosuch') end)
redis.register_function('g', function() return redis.call('function', 'flush') end)
redis.register_function('g', function() return redis.call('fcall', 'g', 0) end)
redis.register_function('g', function() return KEYS end)
redis.register_function('g', function() x = 1 end)
redis.register_function('g', function() return type(_G) .. type(redis) end)
redis.register_function('g', function() redis.register_function('h', redis.log) end)
local lib = redis redis.register_function('g', function() lib.register_function('h', redis.log) end)
local lib = redis redis.register_function('g', function() lib.x = 1 end)
redis.register_function('g', function() local t = {} for k in pairs(redis) do if k ~= 'SERVER_NAME' and not k:find('^VALKEY') then t[#t + 1] = k end end table.sort(t) return t end)
redis.register_function('g', function() local t = {} for k in pairs(_G) do if k ~= 'os' and k ~= 'server' then t[#t + 1] = k end end table.sort(t) return t end)
redis.register_function('g', function() return loadstring('return redis.sha1hex("")')() end)
local function add(a, b) return a + b end redis.register_function('g', function(_, args) return add(#args, 1) end) redis.register_function('h', function() return add(5, 6) end)
redis.register_function('g', function() redis.setresp(3) return true end)
redis.register_function('g', function() return bit.band(redis.LOG_WARNING, 2) end)
redis.register_function('taken', function() return 1 end)
""".strip("\n").splitlines()

HEADS = [b"", b"#", b"#!", b"#!lua", b"#!lua name=x", b"#!\n", b"#!lua\n", b"#!lua name=\n", b"#!lua name=a-b\n"]
HEADS += [b"#!js name=a\n", b'#!lua name=a "x\n', b"#! lua name=a\n", b"#! name=a\n", b"#!lua NAME=a\n"]
HEADS += [b"#!lua name=a x\n", b"#!lua name=a name=b\n", b"#!lua name=a\0b\n", b" #!lua name=a\n"]
HEADS += [b"#!lua name='q'\n", b'#!LUA name="a b"\n', b'#!LUA name="q"\n', b"#!lua name=a\r\n"]

ONE = b"#!lua name=one\nredis.register_function('f', function(keys, args) return {keys, args} end)"
# The payload that a stock Redis dumps for a library "dumped" with the function d1.
DUMPED = b"\xf5@L#!lua name=dumped\nredis.register_function('d1', function() return 'one' end)"
DUMPED += b"\n\x00\xcf\xed\xa8\xb5\xbaP\xea\x05"

CALLS = [
    [b"FUNCTION", b"FLUSH"],
    [b"FUNCTION", b"LOAD", ONE],
    [b"FUNCTION", b"LOAD", ONE],
    [b"FUNCTION", b"LOAD", b"replace", b"REPLACE", ONE],
    [b"FUNCTION", b"LOAD", b"foo", ONE],
    [b"FUNCTION", b"LOAD", b"a\r\nb", ONE],
    [b"FUNCTION", b"LOAD", b"REPLACE"],
    [b"FUNCTION", b"LOAD"],
    [b"FUNCTION", b"LOAD", b"#!lua name=two\nredis.register_function('F', redis.log)"],
    [b"FCALL", b"f", b"0"],
    [b"FCALL", b"F", b"1", b"k", b"a", b"b"],
    [b"FCALL", b"f"],
    [b"FCALL", b"f", b"x"],
    [b"FCALL", b"f", b"-1"],
    [b"FCALL", b"f", b"5", b"k"],
    [b"FCALL", b"f", b"99999999999999999999"],
    [b"FCALL", b"nosuch", b"x"],
    [b"FCALL_RO", b"f", b"0"],
    [b"COMMAND", b"GETKEYS", b"FCALL", b"f", b"2", b"a", b"b", b"c"],
    [b"FUNCTION", b"DUMP"],
    [b"FUNCTION", b"DUMP", b"x"],
    [b"FUNCTION", b"STATS"],
    [b"FUNCTION", b"LIST"],
    [b"FUNCTION", b"LIST", b"WITHCODE"],
    [b"FUNCTION", b"LIST", b"LIBRARYNAME", b"O*", b"WITHCODE"],
    [b"FUNCTION", b"LIST", b"LIBRARYNAME", b"x"],
    [b"FUNCTION", b"LIST", b"LIBRARYNAME"],
    [b"FUNCTION", b"LIST", b"WITHCODE", b"WITHCODE"],
    [b"FUNCTION", b"LIST", b"X\r\n+Y"],
    [b"FUNCTION", b"RESTORE", DUMPED],
    [b"FCALL", b"d1", b"0"],
    [b"FUNCTION", b"RESTORE", DUMPED],
    [b"FUNCTION", b"RESTORE", DUMPED, b"append"],
    [b"FUNCTION", b"RESTORE", DUMPED, b"REPLACE"],
    [b"FUNCTION", b"RESTORE", DUMPED, b"x"],
    [b"FUNCTION", b"RESTORE", DUMPED, b"REPLACE", b"x"],
    [b"FUNCTION", b"RESTORE", DUMPED[:-1] + b"x"],
    [b"FUNCTION", b"RESTORE", b"x"],
    [b"FUNCTION", b"RESTORE"],
    [b"FUNCTION", b"DELETE", b"dumped"],
    [b"FUNCTION", b"LOAD", b"#!lua name=other\nredis.register_function('D1', redis.log)"],
    [b"FUNCTION", b"RESTORE", DUMPED, b"REPLACE"],
    [b"FUNCTION", b"RESTORE", DUMPED, b"FLUSH"],
    [b"FUNCTION", b"LIST"],
    [b"FUNCTION", b"DELETE", b"DUMPED"],
    [b"FUNCTION", b"DELETE"],
    [b"FUNCTION", b"FLUSH", b"x"],
    [b"FUNCTION", b"FLUSH", b"sync", b"x"],
    [b"MULTI"],
    [b"FUNCTION", b"FLUSH", b"x"],
    [b"FUNCTION", b"LOAD", ONE],
    [b"FUNCTION", b"LOAD", ONE],
    [b"FCALL", b"f", b"0"],
    [b"FUNCTION", b"LIST", b"x"],
    [b"FUNCTION", b"STATS"],
    [b"EXEC"],
    [b"FLUSHALL"],
    [b"FUNCTION", b"STATS"],
    [b"FUNCTION", b"FLUSH", b"ASYNC"],
    [b"FUNCTION", b"DUMP"],
    [b"FUNCTION", b"KILL"],
    [b"FUNCTION", b"x"],
    [b"FUNCTION"],
    [b"EVAL_RO", b"#!lua\nreturn 1", b"0"],
    [b"EVAL_RO", b"#!lua flags=no-writes\nreturn 1", b"0"],
]

DESCRIBED = b"""
fcall fcall_ro function|delete function|dump function|flush function|kill function|list function|load
function|restore function|stats
""".split()


def sorted_lists(value):
    """Redis lists libraries, and the functions of a library, in another order."""
    if not isinstance(value, list):
        return value
    inner = [sorted_lists(element) for element in value]
    return sorted(inner, key=repr) if all(isinstance(element, list) for element in inner) else inner


TAKEN = re.compile(rb"-ERR Function \w+ already exists\r\n")


def same_reply(a, b):
    if isinstance(a[1], list):
        return sorted_lists(a[1]) == sorted_lists(b[1])
    # If several names of a library are taken, Redis reports the one that its hash table has first.
    return a[0] == b[0] or all(TAKEN.fullmatch(reply[0]) for reply in (a, b))


COMPARE = {b"function": same_reply}


def by_hand():
    yield [b"FUNCTION", b"FLUSH"]
    yield [b"FUNCTION", b"LOAD", b"#!lua name=first\nredis.register_function('TAKEN', function() end)"]
    for line in LIBRARIES:
        yield [b"FUNCTION", b"LOAD", b"REPLACE", b"#!lua name=lib\n" + line.encode()]
        yield [b"FUNCTION", b"LIST"]
        yield [b"FCALL", b"g", b"1", b"{f}1", b"a", b"b"]
        yield [b"FCALL_RO", b"G", b"1", b"{f}1", b"a"]
    for head in HEADS:
        yield [b"FUNCTION", b"LOAD", b"REPLACE", head + b"redis.register_function('f', function() return 1 end)"]
    yield from CALLS


class Generator:
    """Libraries that are loaded and deleted, and that use the same names of functions."""

    def __init__(self, seed):
        self.random = random.Random(f"functions/{seed}")

    def word(self, words):
        return self.random.choice(words.split())

    def load(self):
        name, value = self.word(b"a b c d"), b"%d" % self.random.randint(0, 99)
        body = b"".join(
            b"redis.register_function('%s', function(k, a) return {%s, redis.call('incrby', '{f}n', %s), a} end) "
            % (function, value, value)
            for function in sorted({self.word(b"f g h i F2 g2") for _ in range(self.random.randint(0, 3))})
        )
        replace = [b"REPLACE"] if self.random.random() < 0.5 else []
        return [b"FUNCTION", b"LOAD", *replace, b"#!lua name=%s\n%s" % (name, body)]

    def round(self):
        commands = []
        for _ in range(40):
            draw = self.random.random()
            if draw < 0.35:
                commands.append(self.load())
            elif draw < 0.75:
                commands.append([b"FCALL", self.word(b"f g h i f2 G2"), b"0", self.word(b"x y")])
            elif draw < 0.85:
                commands.append([b"FUNCTION", b"DELETE", self.word(b"a b c d")])
            elif draw < 0.9:
                commands.append([b"FUNCTION", b"RESTORE", DUMPED, self.word(b"APPEND REPLACE FLUSH")])
            else:
                commands.append([b"FUNCTION", self.word(b"LIST STATS")])
        return commands
