"""Calls the Lua functions that RaftKV implements itself with random arguments, and compares with a stock Redis.

    python3 -m tests.compat.differential.diff_lua --redis-port 6379 --node-port 7001 [--seed 1] [--seconds 60]

diff_redis.py runs these calls, too. They avoid the differences that docs/using/differences.md lists.
The function library "drawn" is replaced and deleted on both servers.
"""

import argparse
import random
import sys
import time

# Returns all results of the code in ARGV[1], or its error.
SCRIPT = b"""
local out = {}
local function add(...)
  for i = 1, select('#', ...) do
    local value = select(i, ...)
    local kind = type(value)
    if kind == 'number' then value = value ~= value and 'nan' or ('%.17g'):format(value) end
    out[#out + 1] = kind .. ' ' .. (kind == 'table' and #value or kind == 'function' and '' or tostring(value))
  end
  return ...
end
add(pcall(assert(loadstring('local add = ... ' .. ARGV[1], 'code')), add))
return table.concat(out, '|')
"""

ANY = ["nil", "true", "false", "0", "1", "2", "-1", "2.5", "15", "'3'", "'x'", "{}", "{7}", "add"]


def quoted(text):
    return "'" + "".join(c if " " <= c <= "~" and c not in "'\\" else f"\\{ord(c):03}" for c in text) + "'"


class Generator:
    def __init__(self, seed):
        self.random = random.Random(f"lua/{seed}")
        self.choice = self.random.choice

    def some(self, choices, most, separator=""):
        return separator.join(self.random.choices(choices, k=self.random.randint(0, most)))

    def pattern_item(self, depth):
        kind = self.random.random()
        if kind < 0.15 and depth < 3:
            return "(" + self.pattern(depth + 1) + ")"
        if kind < 0.3:
            return self.choice(["%1", "%2", "%0", "%b()", "%baa", "%b", "%f", "%f[%w]", "%f[%z]", "%f[^a]", *"$^()[]%*-\0"])
        members = "[" + self.some("ab1z^]%%--d\xe9", 5) + "]"
        single = self.choice([*"aab..", "ab", members, members, "%" + self.choice("acdlpsuwxzACDLPSUWXZgB.%")])
        return single + self.choice(["", "", *"*+-?"])

    def pattern(self, depth=0):
        return "".join(self.pattern_item(depth) for _ in range(self.random.randint(0, 3)))

    def search(self):
        # Some patterns are longer than the window of compiled items, and than a literal item.
        filler, filled = self.choice([("", "")] * 8 + [("%w" * 70, "a" * 71), ("ab" * 150, "ab" * 151)])
        alphabet = self.choice(["ab", "aab1 ()", "aAz1^]%-$\0\xe9", [chr(byte) for byte in range(256)]])
        text = self.some(alphabet, 8) + filled + self.some(alphabet, 8)
        # On a long text, more than one repetition can backtrack for seconds.
        body = self.choice(["", "a?", "(.)"]) + filler + self.pattern_item(3) if filler else self.pattern()
        pattern = self.choice(["", "", "^"]) + body + self.choice(["", "", "$"])
        template = quoted(self.some(["x", "%0", "%1", "%2", "%%", "%"], 3))
        replacement = self.choice([template, template, "5", "add", "{a = 1, b = false, ab = {}, 'p'}"])
        number = self.choice(["nil", self.random.randint(-9, 18)])
        return (
            f"local s, p = {quoted(text)}, {quoted(pattern)} add(pcall(s.find, s, p)) add(pcall(s.find, s, p, {number}, true)) "
            f"add(pcall(s.match, s, p, {number})) add(pcall(s.gsub, s, p, {replacement}, {number})) "
            "for a, b in s:gmatch(p) do add(a, b) end"
        )

    def struct(self):
        letters = [*"bBhHiIlLTfdxcs<>! ", "i0", "i1", "i3", "I5", "i7", "I9", "I32", "c3", "Bc0", "bc0", "!2", "!4", "!16"]
        wrong = ["=", "y", "?", "b2", "!3", "!0", "i33", "c99999999999", "\0"]
        layout = self.choice(["", "", "", "!", ">", "c0", " "]) + self.some(letters * 4 + wrong, 6)
        values = ["0", "1", "-2", "300", "-70000.5", "2^31", "2^53", "-2^63", "2^63", "'123'", "1/3"] * 3 + ["'a\\0b'", "{}"]
        data = self.some("\0\1\2a\x7f\x80\xff", 40)
        offset = self.choice([-1, 50]) if layout[:1] in " >" and self.choice([0, 1]) else self.random.randint(0, len(data) + 1)
        return (
            f"local f = {quoted(layout)} add(pcall(struct.size, f)) add(pcall(struct.unpack, f, {quoted(data)}, {offset})) "
            f"return struct.unpack(f, add(struct.pack(f, unpack{{{self.some(values, 12, ',')}}})))"
        )

    def json_setting(self):
        names = ["encode_sparse_array", "encode_number_precision", "encode_keep_buffer"]
        name = self.choice(names + [side + what for side in ("encode", "decode") for what in ("_max_depth", "_invalid_numbers")])
        arguments = self.some(ANY + ["'on'", "'off'", "'null'"], 4 if name == names[0] else 2, ",")
        return f"local f = cjson.new().{name} add(pcall(f, unpack{{{arguments}}})) return f()"

    def json_number(self):
        text = self.some([*"--+0019.exXpin, ", "inf", "Infinity", "NaN", "nan", "1e999"], 4)
        return f"local j = cjson.new() add(pcall(j.decode, '{text}')) j.decode_invalid_numbers(false) return j.decode('{text}')"

    def msgpack(self):
        data = quoted(self.some(["\1", "\xff", "\xc0", "\xc3", "\xa1x", "\x92\1\2", "\xcd", "\xc1"], 5))
        arguments = self.some([", " + value for value in ANY + ["0", "1", "2", "3"] * 4], 2)
        return f"return cmsgpack.unpack{self.choice(['', '_one', '_limit'])}({data}{arguments})"

    def base_function(self):
        name = self.choice(["next", "pairs", "rawget", "rawset", "pcall", "xpcall"])
        first = self.choice(ANY + ["error", "{5, 6}"] * 6)
        others = ["nil", "1", "'x'", "add", "{err = 'e'}"] if first == "error" else ANY
        return f"return {name}({first}{self.some([', ' + value for value in others], 3)})"

    def registration(self):
        values = ["'d'", "5", "true", "redis.log", "{}", "{'no-writes', 'Allow-OOM'}", "{'x'}", "{1}", "{nil, 'x'}"]
        fields = {"function_name": "'drawn'", "Callback": "redis.log", "description": "'d'", "FLAGS": "{'allow-stale'}"}
        # At most one field is wrong, and none is given twice: which of two counts depends on the order of a hash table.
        fields[self.choice([*fields, "other", "[1]", "[true]"])] = self.choice(values + ["nil"])
        named = "{" + ",".join(f"{name} = {value}" for name, value in fields.items()) + "}"
        arguments = self.choice([named, self.some(["'drawn'", "redis.log", "5", "nil", "{}"], 3, ",")])
        code = f"#!lua name=drawn\nredis.register_function({arguments})".encode()
        return [[b"FUNCTION", *rest] for rest in ([b"LOAD", b"REPLACE", code], [b"LIST", b"LIBRARYNAME", b"drawn"], [b"DELETE", b"drawn"])]

    def round(self):
        kinds = [self.search] * 5 + [self.struct] * 2 + [self.json_setting, self.json_number, self.msgpack, self.base_function]
        return [[b"EVAL", SCRIPT, b"0", kind().encode()] for kind in kinds * 5]


def main():
    from tests.compat.differential.diff_redis import Connection  # which imports this module

    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--redis-port", type=int, required=True)
    parser.add_argument("--node-port", type=int, required=True)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=60)
    options = parser.parse_args()

    redis, node, generator = Connection(options.redis_port), Connection(options.node_port), Generator(options.seed)
    deadline, sent, differences = time.monotonic() + options.seconds, 0, 0
    while time.monotonic() < deadline and differences < 20:
        commands = generator.round() + generator.registration()
        redis.send(commands)
        node.send(commands)
        sent += len(commands)
        for command in commands:
            (theirs, _), (ours, _) = redis.receive(), node.receive()
            if theirs != ours:
                differences += 1
                print(f"--- {command[-1].decode()}\n    redis {theirs}\n    node  {ours}")
    print(f"{sent} commands, {differences} differences")
    return 1 if differences else 0


if __name__ == "__main__":
    sys.exit(main())
