"""Random commands of all types for mixed_cluster.py, above all those whose result a platform could change."""

import json
import random

from tests.compat.differential import diff_bitmap, diff_commands, diff_containers, diff_geo, diff_hyperloglog
from tests.compat.differential import diff_newer, diff_redis_8, diff_sort, diff_stream
from tests.harness.any_command import FRACTIONS, Calls

# With the extreme arguments of Calls, these make values of hundreds of megabytes.
TOO_LARGE = {"setrange", "setbit", "bitfield", "bf.reserve", "bf.insert"}
EDGES = FRACTIONS + ["1e4932", "-1e4932", "2e-4951", "1e-4960", "0x1.40000000000008p-1073", "18446744073709551617"]
# Lua gives different results for several of these on x86-64 and arm64, so only a script's effects may be replicated.
EXPRESSIONS = [
    "tostring(0/0) .. tostring(-(0/0))",
    "x ^ y .. math.exp(y) .. math.sin(x) .. math.log(math.abs(x)) .. x % y",
    "string.format('%d %x %.30g', x * 1e30, -x, x / y)",
    "bit.tobit(x * 1e20) .. struct.pack('<i8df', x * 1e30, 0/0, y) .. cmsgpack.pack(x, 0/0)",
    "string.sub('abcdef', x * 1e30) .. math.random(1000) .. collectgarbage('count')",
    "cjson.encode({[tostring({})] = 1, a = 2, [tostring(x)] = 3})",
    "redis.call('incrbyfloat', 'float', x / y)",
    "redis.call('zincrby', 'scores', x ^ y, 'member')",
]
# Among them are letters of Unicode 15 and 15.1, which only some releases of a library know.
WORDS = ["abc", "Straße", "STRASSE", "ǅ", "\u212a", "Ωμέγα", "中文", "٣", "\U0001e4d0", "\U00011f04", "\U0002ebf0", "\U0001e030"]
PATTERNS = [r"\p{L}+", r"\p{Lo}+", r"\P{L}", r"\p{Lu}.*", r"\p{Nd}", r"\p{Han}+", r"\p{Kawi}", "(?i)k", "(?i)ǆ", "(?<n>a).*"]


def number(draw):
    if draw.random() < 0.1:
        return draw.choice(EDGES)
    return f"{draw.choice('+-')}{draw.getrandbits(draw.randint(1, 70))}e{draw.randint(-25, 3)}"


def floats(draw):
    for _ in range(50):
        key = draw.randrange(10)
        yield ["INCRBYFLOAT", f"float{key}", number(draw)]
        yield ["HINCRBYFLOAT", "hash", key, number(draw)]
        yield ["INCREX", f"bounded{key}", "BYFLOAT", number(draw), "LBOUND", number(draw), "SATURATE"]
        yield ["ZINCRBY", f"scores{key}", number(draw), draw.randrange(5)]
        yield ["ZUNIONSTORE", "union", 2, f"scores{key}", "scores0", "WEIGHTS", number(draw), number(draw)]


def bloom_filters(draw):
    for key in range(30):
        yield ["BF.RESERVE", key, 10 ** draw.uniform(-12, 0), draw.randint(1, 50), "EXPANSION", draw.randint(1, 3)]
        yield ["BF.MADD", key, *(draw.randbytes(draw.randrange(20)) for _ in range(40))]


def scripts(draw):
    for expression in EXPRESSIONS * 5:
        script = f"local x, y = tonumber(ARGV[1]), tonumber(ARGV[2]) return redis.call('rpush', 'results', {expression})"
        yield ["EVAL", script, 0, number(draw), draw.uniform(-5, 5)]


def documents(draw):
    for key in range(40):
        pattern = json.dumps(draw.choice(PATTERNS), ensure_ascii=False)
        test = draw.choice(["match(@.word, %s)", "search(@.word, %s)", "@.word =~ %s"]) % pattern
        items = [{"word": word, "number": draw.uniform(-1, 1) * 10 ** draw.randint(-20, 20)} for word in WORDS]
        yield ["JSON.SET", key, "$", json.dumps(items, ensure_ascii=draw.random() < 0.5)]
        yield [draw.choice(["JSON.NUMINCRBY", "JSON.NUMMULTBY"]), key, f"$[?{test}].number", draw.uniform(-9, 9)]
        yield draw.choice([["JSON.DEL", key, f"$[?{test}]"], ["JSON.SET", key, f"$[?{test}].word", '"found"']])


def families(seed, writes):
    """One round: lists of calls by name, which may include reads. `writes` are commands of any_command.py."""
    draw = random.Random(seed)
    modules = (diff_commands, diff_containers, diff_stream, diff_bitmap, diff_hyperloglog, diff_geo, diff_sort)
    calls = {module.__name__: module.Generator(seed).round() for module in modules}
    for family in (diff_newer.polygons, diff_redis_8.strings, floats, bloom_filters, scripts, documents):
        calls[family.__name__] = list(family(draw))
    any_write = Calls([command for command in writes if command.words[0] not in TOO_LARGE], seed)
    calls["any write"] = [any_write.one() for _ in range(2 * len(writes))]
    return calls
