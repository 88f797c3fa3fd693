"""Writes the fixtures of tests/integration/storage/newer_servers_test.py with real servers.

    python3 -m scripts.dev.rdb_fixtures PATH/redis-server PATH/valkey-server ...

For each server, in tests/fixtures/rdb:
    NAME.rdb              keys of each type and form that RaftKV can hold, and a function library
    NAME-unsupported.rdb  the key "plain", and keys that RaftKV can't hold
    NAME.json             the DUMP of each key, and what the server replied when the key was read
"""

import json
import os
import shlex
import subprocess
import sys
import tempfile

from tests.harness.beside_redis import redis_answers
from tests.harness.cluster import HOST, die_with_parent, free_port_base, until
from tests.harness.wire import Connection, ErrorReply
from tests.integration.storage.newer_servers_test import FIXTURES, read_key

FUTURE = 4102444800000
LONG = "x" * 100  # makes a container large
# A listpack stores the length of this element in two bytes or in three, depending on the release.
AT_LIMIT = "y" * 16378

SUPPORTED = f"""
SET string hello PXAT {FUTURE}
SET number -12345
SET compressed {LONG}
RPUSH list a 1 {LONG}
RPUSH list-at-limit a {AT_LIMIT} b
SADD integers 1 2 300000
SADD small-set a b 3
SADD large-set a {LONG}
ZADD small-zset 1.1 a 1e-7 b -inf c 111611290811449344 d
ZADD large-zset 0.1 a 2 {LONG}
HSET small-hash a 1 b text
HSET large-hash a 1 b {LONG}
HSET had-ttls a 1 b 2
XADD stream 1-1 a 1 b 2
XADD stream 2-1 a 3 b 4
XADD stream 3-1 c {AT_LIMIT}
XADD stream 4-1 a 5 b 6
XGROUP CREATE stream group 0
XGROUP CREATE stream unused $
XREADGROUP GROUP group reader COUNT 2 STREAMS stream >
XGROUP CREATECONSUMER stream group idle
XDEL stream 2-1
XGROUP CREATE empty-stream group $ MKSTREAM
FUNCTION LOAD "#!lua name=lib\\nredis.register_function('one', function() return 1 end)"
"""

# What Redis 7.0 can't hold, by key. A server that lacks one of a key's commands does not get the key.
UNSUPPORTED = {
    "small-ttls": f"HSET small-ttls a 1 b 2\nHPEXPIREAT small-ttls {FUTURE} FIELDS 1 b",
    "large-ttls": f"HSET large-ttls a {LONG} b 2\nHPEXPIREAT large-ttls {FUTURE} FIELDS 1 a",
    "idmp": "XADD idmp IDMP producer id * a 1",
    "released": """XADD released 1-1 a 1
        XGROUP CREATE released g 0
        XREADGROUP GROUP g c STREAMS released >
        XNACK released g FAIL IDS 1 1-1""",
    "array": f"ARSET array 5 short 1 3.5 {LONG}\nARINSERT array first",
    "vectors": "VADD vectors VALUES 2 1 2 element",
}


def run(server, lines):
    """The first error, or None."""
    for line in lines.strip().splitlines():
        reply = server.call(*(word.replace("\\n", "\n") for word in shlex.split(line)))
        if isinstance(reply, ErrorReply):
            return reply
    return None


def save(server, folder, name):
    server.call("SAVE")
    with open(os.path.join(folder, "dump.rdb"), "rb") as source, open(os.path.join(FIXTURES, name), "wb") as target:
        target.write(source.read())
    return {key.decode(): server.call("DUMP", key).hex() for key in sorted(server.call("KEYS", "*"))}


def write_fixtures(server, folder):
    info = dict(line.split(":", 1) for line in server.call("INFO", "server").decode().splitlines() if ":" in line)
    product = info.get("server_name", "redis")
    name = product + "-" + info[product + "_version"].rsplit(".", 1)[0]
    if error := run(server, SUPPORTED):
        sys.exit(f"{name}: {error}")
    run(server, f"HPEXPIREAT had-ttls {FUTURE} FIELDS 1 a\nHPERSIST had-ttls FIELDS 1 a")  # not in Valkey 8
    dumps = save(server, folder, name + ".rdb")
    contents = {key: read_key(server, key) for key in dumps}
    run(server, "FLUSHALL\nFUNCTION FLUSH\nSET plain value")
    for key, lines in UNSUPPORTED.items():
        if run(server, lines):
            server.call("DEL", key)
    unsupported = save(server, folder, name + "-unsupported.rdb") if server.call("DBSIZE") > 1 else {}
    unsupported.pop("plain", None)
    with open(os.path.join(FIXTURES, name + ".json"), "w") as file:
        json.dump({"contents": contents, "dumps": dumps, "unsupported": unsupported}, file, indent=1)
        file.write("\n")


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    for program in sys.argv[1:]:
        with tempfile.TemporaryDirectory() as folder:
            port = free_port_base(1)
            # The file of a cluster node also has records about its slots.
            flags = ["--port", str(port), "--bind", HOST, "--save", "", "--dir", folder, "--cluster-enabled", "yes"]
            process = subprocess.Popen([program, *flags], stdout=subprocess.DEVNULL, preexec_fn=die_with_parent)
            try:
                until(lambda: redis_answers(port), 20, f"{program} answers")
                with Connection((HOST, port)) as server:
                    server.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
                    until(lambda: b"cluster_state:ok" in server.call("CLUSTER", "INFO"), 20, "the node has its slots")
                    write_fixtures(server, folder)
            finally:
                process.kill()
                process.wait()


if __name__ == "__main__":
    main()
