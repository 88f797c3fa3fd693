"""Calls of all commands that a server knows, with arguments according to the server's own documentation: numbers
near which sums and products overflow, values of all lengths, keys of the right type and of a wrong one."""

import random

from tests.harness.wire import encode

KIB = 1 << 10
MIB = 1 << 20


def _numbers():
    numbers = {0, 1, -1, 2, 3, 10, 100, 1000, 1_000_000, -1_000_000, 512 * MIB, 1_700_000_000_000}
    for bits in (31, 32, 53, 63, 64):
        for scale in (1, 1000, 1_000_000):  # includes overflows of milliseconds and microseconds
            for sign in (1, -1):
                middle = sign * (1 << bits) // scale
                numbers.update((middle - 1, middle, middle + 1))
    return [str(number) for number in sorted(numbers)]


NUMBERS = _numbers()
FRACTIONS = ["0.1", "-2.5e3", "1e300", "-1e308", "1e4930", "inf", "-inf", "nan", "-0", "0x10", "1e-320"]
WORDS = [f"word{i}" for i in range(20)]
SCRIPTS = [
    "return redis.call('set', KEYS[1] or 'string0', string.rep('x', 100000))",
    "for i = 1, 1000 do redis.call('rpush', KEYS[1] or 'list0', i) end return redis.call('llen', KEYS[1] or 'list0')",
    "while true do end",
    "local t = {} while true do t[#t + 1] = string.rep('y', 1000) .. #t end",
    "return string.rep('z', 1e9)",
    "local t = {} t[1] = t return t",
    "return cjson.encode({1, {a = ARGV}, string.rep('q', 1000)})",
    "return cmsgpack.unpack(cmsgpack.pack(ARGV))",
    "return redis.error_reply('MY error')",
    "return {1, 2.5, 'three', false, nil, 4}",
    "error('no')",
    "this is not Lua",
    "return redis.sha1hex(redis.call('get', KEYS[1] or 'string0') or '')",
    "redis.call('incr', 'string1') return redis.call('incr', 'list0')",
    "return string.find(string.rep('a', 200000), string.rep('a?', 200) .. string.rep('a', 200))",
]
# Values for arguments with these names. Other words would only reach the check of the syntax.
BY_NAME = {
    "error_rate": ["0.01", "0.5", "1e-300"],
    "error": ["0.01", "0.5", "1e-300"],
    "operation": ["AND", "OR", "XOR", "NOT", "DIFF", "DIFF1", "ANDOR", "ONE"],
    "numids": ["1", "1", "2"],
    "encoding": ["u1", "i5", "u8", "i64", "u63"],
    "group": ["g"],
    "groupname": ["g"],
    "consumer": ["a", "b"],
    "consumername": ["a", "b"],
    "id": ["0", ">", "$", "*", "1-1", "5", "18446744073709551615-18446744073709551615"],
    "start": ["-", "+", "0", "-1", "(1", "[word1", "1", "2-1"],
    "end": ["+", "-", "-1", "10", "(5", "[word9", "5-0"],
    "stop": ["-1", "+", "10", "0", "(5", "[word9"],
    "min": ["-", "-inf", "0", "(1", "[word1"],
    "max": ["+", "+inf", "100", "(5", "[word9"],
    "pattern": ["*", "word*", "h?llo", "[a-", "*" * 30 + "x", "\\", "string*"],
    "by-pattern": ["string*", "nosort", "hash*->word1", "*"],
    "get-pattern": ["#", "string*", "hash*->word1", "*"],
    "type": ["string", "list", "set", "zset", "hash", "stream", "none"],
    "path": ["$", "$", ".", "$..*", "$.a", "$[0]", "$[?@>1]"],
    "cursor": ["0", "0", "1", "18446744073709551615"],
    "unit": ["m", "km", "ft", "mi", "ly"],
    "longitude": ["13.36", "-180", "180", "0", "181"],
    "latitude": ["38.11", "-85.05112878", "85.05112878", "0", "86"],
    "radius": ["100", "1e9", "0", "-1"],
    "width": ["100", "1e9"],
    "height": ["100", "1e9"],
    "section": ["all", "everything", "raft", "memory", "nosuch"],
    "script": SCRIPTS,
    "subcommand": ["ENCODING", "DECODE", "GETREG", "TODENSE"],
    "protover": ["2", "3", "4"],
    "channel": ["news", "noise"],
    "shardchannel": ["news", "noise"],
    "serialized-value": [b"damaged", b"\x00\x03abc\x0b\x00" + bytes(8)],
}
# Commands wait only for a short time, because a waiting connection sends nothing else.
WAITS = {"timeout": ["0.01", "0.1", "1", "-1", "nan"], "milliseconds": ["1", "50", "-1", NUMBERS[-1]]}
RARE = ("flushall", "flushdb", "swapdb", "quit", "wait", "waitaof", "save")
GROUPS_OF_KEYS = ("string", "list", "set", "sorted-set", "hash", "stream", "bitmap", "hyperloglog", "geo", "generic")


class Command:
    def __init__(self, words, group, arguments, flags):
        self.words = words
        self.group = group
        self.arguments = arguments
        self.flags = flags

    def __repr__(self):
        return " ".join(self.words)


def _text(reply):
    """The same reply with all strings as text."""
    if isinstance(reply, list):
        return [_text(part) for part in reply]
    return reply.decode() if isinstance(reply, bytes) else reply


def _pairs(flat):
    return dict(zip(flat[::2], flat[1::2]))


def parts_of(document):
    """The arguments of a command, or the parts of an argument."""
    return [_pairs(part) for part in document.get("arguments", [])]


def read_commands(connection):
    """The commands that the server reports, with subcommands."""
    flags = {}
    for entry in _text(connection.call("COMMAND")):
        for described in (entry, *entry[9]):
            flags[described[0].lower()] = set(described[2])
    commands = []
    for name, document in _pairs(_text(connection.call("COMMAND", "DOCS"))).items():
        commands += _commands_of(name, _pairs(document), flags)
    return commands


def _commands_of(name, document, flags):
    if document.get("subcommands"):
        for inner, inner_document in _pairs(document["subcommands"]).items():
            yield from _commands_of(inner, _pairs(inner_document), flags)
        return
    yield Command(name.split("|"), document.get("module", document["group"]), parts_of(document), flags[name])


class Calls:
    """Random calls. The same seed gives the same calls if the server has the same commands."""

    def __init__(self, commands, seed):
        self.commands = commands
        self.random = random.Random(seed)
        self.session = "1"
        self.sequence = 0
        self.group = "string"
        # Each command comes once before any command comes again.
        self.never = {how: self.random.sample(commands, len(commands)) for how in ("sent", "in scripts")}

    def one(self, how="sent"):
        """One call, as a list of words."""
        if self.never[how]:
            return self.of(self.never[how].pop())
        command = self.random.choice(self.commands)
        while self._is_rare(command) and self.random.random() < 0.95:
            command = self.random.choice(self.commands)
        return self.of(command)

    def of(self, command):
        self.group = command.group if command.group in GROUPS_OF_KEYS or "module" in command.flags else "string"
        words = list(command.words)
        if command.words == ["raft.once"]:
            self.sequence += self.random.choice((0, 1, 1, 1, 2))
            return [*words, self.session, str(self.sequence), *self._data_call()]
        self._write_all(command.arguments, words)
        if self.random.random() < 0.03 and len(words) > 1:
            words.pop()
        if self.random.random() < 0.03:
            words.append(self._value())
        return words

    def _is_rare(self, command):
        """Whether the command should be rare, because it deletes most data or lets the connection wait."""
        return command.words[0] in RARE or "blocking" in command.flags

    def several(self):
        """One call, a transaction, or a script that makes a call."""
        chance = self.random.random()
        if chance < 0.08:
            calls = [self.one() for _ in range(self.random.randrange(6))]
            return [["MULTI"], *calls, [self.random.choice(("EXEC", "EXEC", "EXEC", "DISCARD"))]]
        if chance < 0.25:
            how = self.random.choice(("call", "pcall"))
            call = self.one("in scripts")
            times = self.random.choice((1, 1, 1, 30))
            text = f"local r for i = 1, {times} do r = redis.{how}(unpack(ARGV)) end return r"
            return [["EVAL", text, "0", *call]]
        return [self.one()]

    def _data_call(self):
        while True:
            command = self.random.choice(self.commands)
            if "write" in command.flags and command.words != ["raft.once"]:
                return self.of(command)

    def _write_all(self, arguments, words):
        for argument in arguments:
            flags = argument.get("flags", [])
            if "optional" in flags and self.random.random() < 0.6:
                continue
            times = self.random.choice((1, 1, 2, 3, 40)) if "multiple" in flags else 1
            counted = len(words) - 1 if words and words[-1] is COUNT else None
            for time in range(times):
                self._write(argument, words, time == 0 or "multiple_token" in flags)
            if counted is not None:
                words[counted] = str(times) if self.random.random() < 0.9 else self._number()
        for place, word in enumerate(words):
            if word is COUNT:  # no keys follow that could be counted
                words[place] = self._number()

    def _write(self, argument, words, with_token):
        kind = argument["type"]
        name = argument["name"].lower()
        if "token" in argument and with_token:
            words.append(argument["token"])
        if kind == "pure-token":
            return
        inner = parts_of(argument)
        if kind == "oneof":
            self._write(self.random.choice(inner), words, True)
        elif kind == "block":
            self._write_all(inner, words)
        elif name in ("numkeys", "numfields"):
            words.append(COUNT)
        else:
            words.append(self._word(kind, name))

    def _word(self, kind, name):
        if kind == "key":
            group = self.group if self.random.random() < 0.9 else self.random.choice(GROUPS_OF_KEYS)
            return f"{group}{self.random.randrange(4)}"
        if name in WAITS:
            return self.random.choice(WAITS[name])
        if name == "session":
            return self.session
        if name in BY_NAME and self.random.random() < 0.85:
            return self.random.choice(BY_NAME[name])
        if kind in ("integer", "unix-time"):
            return self._number()
        if kind == "double":
            return self.random.choice(FRACTIONS) if self.random.random() < 0.3 else self._number()
        return self._value()

    def _number(self):
        if self.random.random() < 0.6:
            return str(self.random.randrange(-3, 20))
        return self.random.choice(NUMBERS)

    def _value(self):
        chance = self.random.random()
        if chance < 0.5:
            return self.random.choice(WORDS)
        if chance < 0.75:
            return self._number()
        if chance < 0.95:
            return self.random.randbytes(self.random.randrange(600))
        if chance < 0.998:
            return b"v" * self.random.randrange(20 * KIB)
        return b"V" * self.random.randrange(MIB)


COUNT = object()  # placeholder for the number of the keys that follow


def pipeline(calls, length):
    """Returns calls of about this length in bytes: as bytes, and as a list."""
    sent = []
    while len(sent) < length:
        sent += calls.several()
    return b"".join(encode(*call) for call in sent), sent
