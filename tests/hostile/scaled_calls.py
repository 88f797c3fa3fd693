"""Calls that the user `app` may make, built from the server's documentation of a command. They are valid, so that they
get past the checks of the syntax, and as large as is asked for."""

from tests.harness.any_command import parts_of

# The campaign keeps a large value of each type in the key `app:<type>`.
TYPES = {"bitmap": "string", "hyperloglog": "hll", "sorted-set": "zset", "ReJSON": "json"}
TYPES |= {name: name for name in ("string", "list", "set", "hash", "stream", "geo", "bf")}
COUNTERS = ("numkeys", "numfields", "numids", "num-vertices")
NAMES = ("key", "channel", "shardchannel", "prefix", "arg")
WORDS_MAX = 3_000_000  # a node with 1 GiB does not parse many more
SERIAL = b"######"  # stands for a number that differs in each repetition

# Words for the arguments that would be refused with any other.
WORDS = {
    name: words.split()
    for names, words in {
        "group groupname": "g",
        "id last-id max_deleted_entry_id": "0-1 1-1 9999999999999-0 >",
        "min-idle-time threshold cursor timeout lowerbound": "0",
        "upperbound seconds milliseconds": "100000",
        "unix-time-seconds": "4000000000",
        "unix-time-milliseconds": "4000000000000",
        "count num-matches capacity": "1 1000 1000000",
        "offset": "0 1000000",
        "start": "0",
        "stop end": "-1",
        "min": "0",
        "max": "1000000",
        "db destination-db": "2",
        "error error_rate": "0.001",
        "radius width height": "20000",
        "encoding": "u8 i64",
        "path": "$ $..* $[*]",
        "format": "STRING",
        "pattern": "app:*",
        "protover": "2 3",
        "command": "mget del",
        "command-name": "set",
        "script": "return{KEYS,ARGV}",
    }.items()
    for name in names.split()
}
STREAM_RANGE = {"start": "-", "end": "+"}
LEXICAL_RANGE = {"min": "-", "max": "+"}


def _repeats(argument):
    return "multiple" in argument.get("flags", []) or any(map(_repeats, parts_of(argument)))


def _is_text(argument):
    return argument["type"] in ("key", "string", "pattern") or any(map(_is_text, parts_of(argument)))


def takes_many(command):
    return any(map(_repeats, command.arguments))


def takes_text(command):
    return any(map(_is_text, command.arguments))


class Text(bytes):
    """A word that may have any length."""


class Call:
    """One call with random options. `words` has a list in the place of each part that may be repeated."""

    def __init__(self, command, random, distinct=False):
        self.command = command
        self.random = random
        self.serial = SERIAL if distinct else b""
        self.type = TYPES.get(command.group) or random.choice(sorted(set(TYPES.values())))
        self.key = self.type.encode() if random.random() < 0.85 else b"missing"
        self.words = [word.encode() for word in command.words] + self._all(command.arguments, b"")

    def __str__(self):
        def show(word):
            if isinstance(word, list):
                return f"({' '.join(map(show, word))})..."
            return "N" if word is None else word[:24].decode() + (f"[{len(word)} bytes]" if len(word) > 24 else "")

        return " ".join(map(show, self.words))

    def once(self):
        """The words of the shortest form."""
        parts = (word if isinstance(word, list) else [word] for word in self.words)
        return [b"1" if word is None else word for part in parts for word in part]

    def lengthen(self, size):
        """Gives one word this size. A JSON string stays one."""
        lists = [self.words, *(word for word in self.words if isinstance(word, list))]
        places = [(words, at) for words in lists for at, word in enumerate(words) if isinstance(word, Text)]
        if places:
            words, at = self.random.choice(places)
            head, tail = (words[at][:-1], b'"') if words[at].endswith(b'"') else (words[at], b"")
            words[at] = head.ljust(size, b"x") + tail
        return self

    def encode(self, size=0):
        """The request, with as many repetitions as fit into `size` bytes."""

        def bulks(words):
            return b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)

        repeated = [word for part in self.words if isinstance(part, list) for word in part]
        times = max(1, min(size // len(bulks(repeated)), WORDS_MAX // len(repeated))) if repeated else 1
        parts = [b"*%d\r\n" % sum(times * len(word) if isinstance(word, list) else 1 for word in self.words)]
        for word in self.words:
            if not isinstance(word, list):
                parts.append(bulks([b"%d" % times if word is None else word]))
            elif SERIAL in (unit := bulks(word)):
                parts += (unit.replace(SERIAL, b"%06x" % i) for i in range(times))
            else:
                parts.append(unit * times)
        return b"".join(parts)

    def _all(self, arguments, serial):
        words = []
        for argument in arguments:
            flags = argument.get("flags", [])
            is_needed = _repeats(argument) or argument.get("token") == "BCAST"  # PREFIX is refused without it
            if "optional" in flags and not is_needed and self.random.random() < 0.7:
                continue
            token = [argument["token"].encode()] if "token" in argument else []
            if "multiple" not in flags:
                words += token + self._one(argument, serial)
            elif "multiple_token" in flags:
                words.append(token + self._one(argument, self.serial))
            else:
                words += [*token, self._one(argument, self.serial)]
        return words

    def _one(self, argument, serial):
        kind, name = argument["type"], argument["name"].lower()
        if kind == "pure-token":
            return []
        if kind == "oneof":
            return self._all([self.random.choice(parts_of(argument))], serial)
        if kind == "block":
            return self._all(parts_of(argument), serial)
        if name in COUNTERS:
            return [None]
        if kind == "key" or name in NAMES:
            return [Text(b"app:" + (serial or self.key))]
        ranges = STREAM_RANGE if self.type == "stream" else LEXICAL_RANGE if "lex" in repr(self.command) else {}
        if word := ranges.get(name) or self.random.choice(WORDS.get(name, [""])):
            return [Text(word.encode()) if _is_text(argument) else word.encode()]
        if not _is_text(argument):
            return [b"1"]
        return [Text(b'"%s"' % serial if self.type == "json" else serial or b"1")]
