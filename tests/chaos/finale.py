"""The checks after the last fault: the cluster goes on, every key is read once more, and all replicas have the
same data."""

import collections
import os
import subprocess
import time

from tests.chaos.chaos_cluster import BUILD_DIR, ConnectionLost, ErrorReply, until
from tests.chaos.checks import ACCOUNTS, FINAL_CLIENT, kind_of

PROGRESS_S = 30.0
READS_AT_ONCE = 500


def wait_progress(cluster):
    """Waits until a write has succeeded and every member has it. Returns the seconds that this took."""
    begin = time.monotonic()
    cluster.wait_leader(PROGRESS_S, agreed=False)

    def written():
        try:
            return cluster.wait_leader(PROGRESS_S).call("SET", "progress", "made") == "OK"
        except (OSError, ConnectionLost):
            return False

    until(written, PROGRESS_S, "a write succeeds after all faults are healed")
    for node in cluster.serving:
        cluster.wait_caught_up(node, PROGRESS_S)
    return time.monotonic() - begin


def read_everything(cluster, history):
    """Reads every key of the history with one more client. Returns the reads as operations of the history."""
    keys = sorted({op["key"] for op in history if op["op"] not in ("lock", "txn")})
    banks = sorted({tuple(bank_of(op["ops"][0]["key"])) for op in history if op["op"] == "txn"})
    with cluster.wait_leader().connect(timeout=20) as connection:
        return read_keys(connection, keys) + [read_bank(connection, bank) for bank in banks]


def bank_of(account):
    prefix = account.rsplit(":", 1)[0]
    return [f"{prefix}:{number}" for number in range(ACCOUNTS)]


def read_bank(connection, accounts):
    call = time.monotonic_ns()
    values = connection.call("MGET", *accounts)
    if isinstance(values, ErrorReply):
        raise AssertionError(f"the last read of {accounts}: {values}")
    steps = [
        {"op": "get", "key": key, "value": None if value is None else value.decode()}
        for key, value in zip(accounts, values)
    ]
    ended = time.monotonic_ns()
    return {"client": FINAL_CLIENT, "op": "txn", "ops": steps, "call": call, "return": ended, "ok": True}


def read_command(key):
    """The command that reads all of the key. Its name is that of the operation in a history."""
    return {
        "list": ("lrange", key, 0, -1),
        "queue": ("lrange", key, 0, -1),
        "set": ("smembers", key),
        "zset": ("zrange", key, 0, -1, "WITHSCORES"),
    }.get(kind_of(key), ("get", key))


def value_in_history(op, reply):
    if op == "get":
        return None if reply is None else reply.decode()
    texts = [element.decode() for element in reply]
    return list(zip(texts[::2], texts[1::2])) if op == "zrange" else texts


def read_keys(connection, keys):
    operations = []
    for start in range(0, len(keys), READS_AT_ONCE):
        part = keys[start : start + READS_AT_ONCE]
        call = time.monotonic_ns()
        replies = connection.pipeline([read_command(key) for key in part])
        if len(replies) != len(part):
            raise AssertionError(f"{len(part)} last reads, {len(replies)} replies")
        ended = time.monotonic_ns()
        for key, reply in zip(part, replies):
            if isinstance(reply, ErrorReply):
                raise AssertionError(f"the last read of {key}: {reply}")
            op = read_command(key)[0]
            value = value_in_history(op, reply)
            operations.append(
                {"client": FINAL_CLIENT, "op": op, "key": key, "value": value, "call": call, "return": ended, "ok": True}
            )
    return operations


def dataset(node):
    """{key: (type, deadline, dump)}, as this node itself has them. Equal values have equal dumps."""
    with node.connect(timeout=20) as connection:
        if connection.call("READONLY") != "OK":
            raise AssertionError(f"{node} refuses READONLY")
        keys, cursor = [], b"0"
        while True:
            cursor, found = connection.call("SCAN", cursor, "COUNT", 1000)
            keys += found
            if cursor == b"0":
                break
        keys = sorted(set(keys))
        values = {}
        for start in range(0, len(keys), READS_AT_ONCE):
            part = keys[start : start + READS_AT_ONCE]
            replies = [connection.pipeline([(ask, key) for key in part]) for ask in ("TYPE", "PEXPIRETIME", "DUMP")]
            values.update(zip(part, zip(*replies)))
        size = connection.call("DBSIZE")
    errors = [reply for replies in values.values() for reply in replies if isinstance(reply, ErrorReply)]
    if errors or len(values) != len(keys):
        raise AssertionError(f"{node} does not answer reads: {errors[:1]}")
    if size != len(keys):
        raise AssertionError(f"{node}: DBSIZE {size}, but SCAN finds {len(keys)} keys")
    return values


def same_index(cluster):
    """Waits until all members have applied the same index, and returns it."""

    def applied():
        return {int(node.raft()["raft_applied_index"]) for node in cluster.serving}

    def at_rest():
        first = applied()
        time.sleep(0.3)
        return first if len(first) == 1 and applied() == first else None

    return until(at_rest, PROGRESS_S, "all members have applied the same index, and rest").pop()


def compare_replicas(cluster, problems):
    """Checks that all members have the same keys and values. Returns the applied index and the number of
    keys of each type."""
    index = same_index(cluster)
    held = {node: dataset(node) for node in cluster.serving}
    first, *others = cluster.serving
    for node in others:
        differing = [key for key in held[first].keys() | held[node].keys() if held[first].get(key) != held[node].get(key)]
        for key in sorted(differing)[:10]:
            problems.add(
                "replicas differ",
                f"at index {index}: {first} has {held[first].get(key)!r} in {key.decode()}, {node} has {held[node].get(key)!r}",
            )
    return index, collections.Counter(kind for kind, _, _ in held[first].values())


def compare_digests(cluster, problems):
    """What the members report about their datasets. They have compared digests during the run (SERVER_FLAGS),
    and compare them once more now. Returns the index of this last comparison."""
    # Read before the write: the next check may come with the write, before anybody can ask for an index.
    begun = max(int(node.raft()["raft_applied_index"]) for node in cluster.serving)
    skipped = None

    def compared():
        nonlocal skipped
        states = [node.raft() for node in cluster.serving]
        # Only a write brings a new check, and a node skips a check while it is busy with the one before.
        if (skipped_now := [state["raft_digest_skipped"] for state in states]) != skipped:
            skipped = skipped_now
            reply = cluster.call("RAFT.SESSION", "OPEN")  # a write that a shard without slots accepts, too
            if isinstance(reply, ErrorReply):
                raise AssertionError(f"a write after all faults are healed: {reply}")
        for node, state in zip(cluster.serving, states):
            if int(state["raft_digest_mismatches"]) > 0:
                problems.add("replicas differ", f"{node} says: {state['raft_digest_last_mismatch']}")
                return begun
        return min(int(state["raft_digest_last_ok_index"]) for state in states) > begun

    try:
        until(compared, PROGRESS_S, "all members have compared their digests once more")
    except TimeoutError as error:
        told = [{name: value for name, value in node.raft().items() if "digest" in name} for node in cluster.serving]
        raise TimeoutError(f"{error}; after index {begun} they say {told}") from error
    return begun


def run_checker(history, folder, seconds):
    """Runs raftkv-check. Returns its exit code and output. Its page is written to the folder."""
    command = [os.path.join(BUILD_DIR, "raftkv-check"), history, "--html", os.path.join(folder, "checker.html")]
    command += ["--limit_seconds", str(int(seconds))]
    result = subprocess.run(command, capture_output=True, text=True, timeout=seconds + 60)
    output = result.stdout + result.stderr
    with open(os.path.join(folder, "checker.log"), "w") as log:
        log.write(output)
    return result.returncode, output
