"""One client of a chaos run that uses redis-py: a plain client that follows MOVED by itself, one that uses the
standalone port or a sidecar proxy, or RedisCluster. Records what it saw, in the format of chaos_history.h, for the keys of
chaos_workloads.h, and for queue:E:K (rpush, blpop)."""

import argparse
import ctypes
import json
import logging
import random
import signal
import time

import redis
from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import (
    BusyLoadingError,
    ClusterDownError,
    ExecAbortError,
    MasterDownError,
    MovedError,
    ReadOnlyError,
    RedisError,
    ResponseError,
    TryAgainError,
    WatchError,
)

from tests.chaos import login
from tests.harness.wire import ConnectionLost, ErrorReply, moved_to

DONE, NOT_DONE, UNKNOWN = True, False, "unknown"
# These errors say that the command has had no effect, and will have none.
DEFINITE = (BusyLoadingError, ClusterDownError, MasterDownError, MovedError, ReadOnlyError, TryAgainError)
TIMEOUT_S = 1.0
SIDECAR_TIMEOUT_S = 150.0  # longer than that of the proxies
ACCOUNTS = 5
OPENING_BALANCE = 100
LOCK_MS = 600
BLOCK_S = 0.1
EVICTABLE_BYTES = 256 << 10
# INCR and APPEND, each as a read and a write.
INCR_SCRIPT = "local n = (redis.call('GET', KEYS[1]) or 0) + 1 redis.call('SET', KEYS[1], n) return n"
APPEND_SCRIPT = "local s = (redis.call('GET', KEYS[1]) or '') .. ARGV[1] redis.call('SET', KEYS[1], s) return #s"
GET_SCRIPT = "return redis.call('GET', KEYS[1])"
EVICTABLE_SCRIPT = "redis.call('SETRANGE', KEYS[1], ARGV[1], 'x') redis.call('EXPIRE', KEYS[1], 1e6)"


class Recorder:
    def __init__(self, path, client):
        self.file = open(path, "w", buffering=1)
        self.client = client

    def record(self, call, outcome, error="", **fields):
        line = {"client": self.client, **fields, "call": call, "return": time.monotonic_ns(), "ok": outcome}
        if error:
            line["error"] = error
        self.file.write(json.dumps(line) + "\n")


def reply_in(error):
    """The text of the server's error. A pipeline adds its own text before it."""
    return str(error).rpartition("of pipeline caused error: ")[2]


def is_moved(error):
    """redis.Redis has no class for this error."""
    return isinstance(error, ResponseError) and reply_in(error).startswith("MOVED ")


def outcome_of(error):
    if isinstance(error, DEFINITE):
        return NOT_DONE
    if isinstance(error, ResponseError) and not reply_in(error).startswith("UNKNOWN"):
        return NOT_DONE
    return UNKNOWN


class Plain:
    """redis.Redis, connected to the leader. It sends a command again only after MOVED."""

    def __init__(self, addresses):
        self.addresses = addresses
        self.turn = random.randrange(len(addresses))
        self.client = None

    def drop(self):
        if self.client is not None:
            self.client.close()
            self.client.connection_pool.disconnect()
            self.client = None

    def connect(self, address=None):
        """False: no node could be reached, and nothing was sent."""
        if self.client is not None:
            return True
        if address is None:
            self.turn = (self.turn + 1) % len(self.addresses)
            address = self.addresses[self.turn]
        try:
            client = redis.Redis(
                *address,
                decode_responses=True,
                socket_timeout=TIMEOUT_S,
                socket_connect_timeout=0.25,
                single_connection_client=True,
                **login.redis_options(),
            )
        except RedisError:
            return False
        self.client = client
        return True

    def failed(self, error):
        """Returns the outcome that this error means. Sets the address for the next connection."""
        self.drop()
        if is_moved(error):
            host, port = reply_in(error).split()[2].rsplit(":", 1)
            self.connect((host, int(port)))
        return outcome_of(error)

    def run(self, *args, redirects=2):
        """Returns (outcome, reply or error, number of other attempts whose outcome is unknown)."""
        if not self.connect():
            time.sleep(0.02)
            return NOT_DONE, "not connected", 0
        try:
            return DONE, self.client.execute_command(*args), 0
        except RedisError as error:
            outcome = self.failed(error)
            if redirects and is_moved(error):
                return self.run(*args, redirects=redirects - 1)
            return outcome, f"{type(error).__name__}: {error}", 0


class StandaloneClient:
    """The usual redis.Redis. It connects again by itself, and sends nothing twice."""

    def __init__(self, addresses):
        self.client = redis.Redis(*addresses[0], decode_responses=True, **login.redis_options())

    def connect(self):
        return True

    def drop(self):
        """Nothing to do: the library notices lost connections."""

    def failed(self, error):
        return outcome_of(error)

    def run(self, *args):
        try:
            return DONE, self.client.execute_command(*args), 0
        except RedisError as error:
            return outcome_of(error), f"{type(error).__name__}: {error}", 0


class UnbrokenConnection(redis.Connection):
    """Ends the program at an error or a reconnect, because not all of them would appear in the history."""

    was_connected = False

    def _connect(self):
        assert not self.was_connected, "the connection to the sidecar proxy was lost"
        self.was_connected = True
        return super()._connect()

    def read_response(self, *args, **options):
        try:
            return super().read_response(*args, **options)
        except RedisError as error:
            # A full disk also aborts transactions. sidecars.py checks whether a disk was full.
            assert "MISCONF" in str(error) or isinstance(error, ExecAbortError), f"the sidecar proxy did not hide {error!r}"
            raise


class SidecarClient(StandaloneClient):
    def __init__(self, addresses):
        host, port = addresses[0]
        pool = redis.ConnectionPool(connection_class=UnbrokenConnection, host=host, port=port, decode_responses=True, **login.redis_options())
        self.client = redis.Redis(connection_pool=pool)


class Clustered:
    """RedisCluster. After a lost connection it sends a command again, after a quarter of a second each time. So
    a command that took longer may have been sent several times."""

    RETRY_S = 0.25
    RETRIES_MAX = 4

    def __init__(self, addresses):
        self.addresses = addresses
        self.client = None

    def connect(self):
        if self.client is not None:
            return True
        try:
            self.client = RedisCluster(
                startup_nodes=[ClusterNode(*address) for address in self.addresses],
                decode_responses=True,
                socket_timeout=TIMEOUT_S,
                socket_connect_timeout=0.25,
                cluster_error_retry_attempts=1,
                **login.redis_options(),
            )
        except Exception:  # redis-py 4.3 raises IndexError if there is no leader
            return False
        return True

    def run(self, *args):
        if not self.connect():
            time.sleep(0.05)
            return NOT_DONE, "not connected", 0
        begin = time.monotonic()
        try:
            outcome, reply = DONE, self.client.execute_command(*args)
        except Exception as error:  # also TypeError and IndexError, when it looks for the nodes again
            reply = f"{type(error).__name__}: {error}"
            outcome = outcome_of(error)
            if not isinstance(error, ResponseError):
                self.client = None  # the client can't be used any more
        extra = min(self.RETRIES_MAX, int((time.monotonic() - begin) / self.RETRY_S))
        return outcome, reply, extra


class Tracking:
    """A client-side cache, with a connection of its own. Reads of its keys must be linearizable if they come after a
    round trip, because all invalidations for earlier writes precede the reply."""

    def __init__(self, addresses, sidecar):
        self.addresses = addresses
        self.sidecar = sidecar
        self.leader = None
        self.connection = None
        self.cache = {}

    def get(self, key):
        """Returns (whether the read has succeeded, value)."""
        try:
            if self.connection is None:
                self.cache.clear()
                self.connection = login.connect(self.leader or random.choice(self.addresses), SIDECAR_TIMEOUT_S if self.sidecar else TIMEOUT_S)
                self.connection.call("HELLO", 3)
                self.ask("CLIENT", "TRACKING", "ON")
            self.ask("GET", f"{{{key}}} never written")  # in the same slot
            if key not in self.cache:
                value = self.ask("GET", key)
                self.cache[key] = value and value.decode()
            return True, self.cache[key]
        except (ConnectionLost, OSError, RedisError) as error:
            if self.sidecar:
                raise
            self.leader = moved_to(error.args[0]) if isinstance(error, RedisError) else None
            if self.connection is not None:
                self.connection.close()
                self.connection = None
            return False, None

    def ask(self, *args):
        reply = self.connection.call(*args)
        while isinstance(reply, list):  # an invalidation of some keys, or of all
            for key in list(self.cache) if reply[1] is None else map(bytes.decode, reply[1]):
                self.cache.pop(key, None)
            reply = self.connection.read()
        if isinstance(reply, ErrorReply):
            raise ResponseError(reply)
        return reply


DRIVERS = {"plain": Plain, "one-address": StandaloneClient, "sidecar": SidecarClient, "cluster": Clustered}


class Load:
    def __init__(self, arguments):
        addresses = [(host, int(port)) for host, port in (a.rsplit(":", 1) for a in arguments.nodes.split(","))]
        self.arguments = arguments
        self.random = random.Random(arguments.seed)
        self.recorder = Recorder(arguments.history, arguments.first_id)
        self.serial = 0
        self.driver = DRIVERS[arguments.mode](addresses)
        self.tracking = Tracking(addresses, arguments.mode == "sidecar")
        self.stories = [self.register] * 6 + [self.counter] * 3 + [self.append] * 3
        if arguments.mode != "cluster":
            self.stories += [self.pipeline] * 3
            self.stories += [self.swap] * 3 + [self.transfer] * 2 + [self.audit] * 2 + [self.lock] * 2
            self.stories += [self.script] * 4 + [self.queue] * 3
        if arguments.mode in ("plain", "sidecar"):
            self.stories += [self.cached_get] * 4
        if arguments.eviction:
            self.stories += [self.evictable] * 3

    def run(self, stopping):
        """Runs until the time is over, or `stopping` is not empty."""
        end = time.monotonic() + self.arguments.seconds
        while not stopping and time.monotonic() < end:
            self.random.choice(self.stories)()
            time.sleep(self.random.uniform(0, self.arguments.pause_us / 1e6))

    def epoch(self):
        return (time.monotonic_ns() - self.arguments.start_ns) // (self.arguments.epoch_ms * 1_000_000)

    def key(self, kind):
        return f"{kind}:{self.epoch()}:{self.random.randrange(self.arguments.keys)}"

    def unique(self):
        self.serial += 1
        return f"{self.arguments.first_id}.{self.serial}"

    def command(self, fields, *args, result=None):
        """Runs and records one command. `result(reply)` returns the fields that follow from the reply."""
        call = time.monotonic_ns()
        outcome, reply, extra = self.driver.run(*args)
        if fields["op"] != "get":
            for _ in range(extra):
                self.recorder.record(call, UNKNOWN, "perhaps sent again", **fields)
        if outcome is DONE:
            self.recorder.record(call, DONE, **fields, **(result(reply) if result else {}))
            return True, reply
        if fields["op"] == "get":
            fields = {**fields, "value": None}
        self.recorder.record(call, outcome, str(reply), **fields)
        return False, None

    def get(self, key):
        self.command({"op": "get", "key": key}, "GET", key, result=lambda reply: {"value": reply})

    def delete(self, key):
        self.command({"op": "del", "key": key}, "DEL", key, result=lambda reply: {"result": reply})

    def register(self):
        key, what = self.key("reg"), self.random.randrange(10)
        if what < 5:
            self.get(key)
        elif what == 9:
            self.delete(key)
        else:
            value = self.unique()
            self.command({"op": "set", "key": key, "value": value}, "SET", key, value)

    def counter(self):
        key = self.key("ctr")
        if self.random.randrange(3) == 0:
            return self.get(key)
        self.incr(key)

    def incr(self, key):
        return self.command(
            {"op": "incr", "key": key, "value": 1}, "INCR", key, result=lambda reply: {"result": reply}
        )

    def append(self):
        key = self.key("app")
        if self.random.randrange(3) == 0:
            return self.get(key)
        value = self.unique() + ";"
        self.command(
            {"op": "append", "key": key, "value": value}, "APPEND", key, value, result=lambda reply: {"result": reply}
        )

    def script(self):
        key, value = self.key(self.random.choice(["ctr", "app"])), self.unique() + ";"
        if self.random.randrange(3) == 0:
            fields, script, told = {"op": "get"}, GET_SCRIPT, "value"
        elif key.startswith("ctr"):
            fields, script, told = {"op": "incr", "value": 1}, INCR_SCRIPT, "result"
        else:
            fields, script, told = {"op": "append", "value": value}, APPEND_SCRIPT, "result"
        self.command({**fields, "key": key}, "EVAL", script, 1, key, value, result=lambda reply: {told: reply})

    def queue(self):
        """All clients share one queue. There are more pops than pushes, so most pops block."""
        key = f"queue:{self.epoch()}:0"
        if self.random.randrange(5) < 2:
            value = self.unique()
            self.command({"op": "rpush", "key": key, "value": value}, "RPUSH", key, value)
        else:
            fields = {"op": "blpop", "key": key}
            self.command(fields, "BLPOP", key, BLOCK_S, result=lambda reply: {"value": reply and reply[1]})

    def cached_get(self):
        key, call = self.key("reg"), time.monotonic_ns()
        done, value = self.tracking.get(key)
        if done:
            self.recorder.record(call, DONE, op="get", key=key, value=value)

    def evictable(self):
        """Fills the memory with keys that have a TTL. They are not in the history."""
        self.driver.run("EVAL", EVICTABLE_SCRIPT, 1, f"evictable:{self.unique()}", EVICTABLE_BYTES)

    def pipeline(self):
        """Sends several commands at once. If replies were mixed up, keys would have values that were never
        written to them."""
        if not self.driver.connect():
            return
        steps = []
        for _ in range(self.random.randint(2, 8)):
            key, value = self.key(self.random.choice(["reg", "ctr", "app"])), self.unique()
            if self.random.randrange(3) == 0:
                steps.append(({"op": "get", "key": key}, ("GET", key), "value"))
            elif key.startswith("ctr"):
                steps.append(({"op": "incr", "key": key, "value": 1}, ("INCR", key), "result"))
            elif key.startswith("app"):
                steps.append(({"op": "append", "key": key, "value": value + ";"}, ("APPEND", key, value + ";"), "result"))
            else:
                steps.append(({"op": "set", "key": key, "value": value}, ("SET", key, value), None))
        call = time.monotonic_ns()
        pipe = self.driver.client.pipeline(transaction=False)
        for _, args, _ in steps:
            pipe.execute_command(*args)
        try:
            replies = pipe.execute(raise_on_error=False)
        except RedisError as error:
            replies = [error] * len(steps)
        for (fields, _, told), reply in zip(steps, replies):
            failed = isinstance(reply, Exception)
            if told is not None and not (failed and told == "result"):
                fields[told] = None if failed else reply
            self.recorder.record(call, outcome_of(reply) if failed else DONE, str(reply) if failed else "", **fields)
        errors = [reply for reply in replies if isinstance(reply, Exception)]
        if errors:
            self.driver.failed(errors[0])

    def swap(self):
        key, what = self.key("cas"), self.random.randrange(10)
        if what < 3:
            return self.get(key)
        if what < 5:
            return self.delete(key)
        value = self.unique()
        if what < 7:
            fields = {"op": "cas", "key": key, "expect": None, "value": value}
            return self.command(fields, "SET", key, value, "NX", result=lambda reply: {"result": reply is not None})
        seen, call, outcome, error, _ = self.transaction(
            [key], lambda pipe: pipe.get(key), lambda seen, pipe: pipe.set(key, value)
        )
        if call is not None:
            result = {"result": True} if outcome is DONE else {}
            self.recorder.record(call, outcome, error, op="cas", key=key, expect=seen, value=value, **result)

    def transaction(self, watched, read, write, redirects=2):
        """Returns (what was read, when EXEC was sent or None, outcome, error, replies)."""
        if not self.driver.connect():
            time.sleep(0.02)
            return None, None, NOT_DONE, "", None
        seen = call = None
        try:
            with self.driver.client.pipeline() as pipe:
                if watched:
                    pipe.watch(*watched)
                    seen = read(pipe)
                pipe.multi()
                write(seen, pipe)
                call = time.monotonic_ns()
                return seen, call, DONE, "", pipe.execute()
        except WatchError as error:
            if str(error) == "Watched variable changed.":
                return seen, call, NOT_DONE, "", None
            # redis-py raises this for a lost connection, even if it has sent EXEC.
            self.driver.drop()
            return seen, call, UNKNOWN, str(error), None
        except RedisError as error:
            outcome = self.driver.failed(error)
            if redirects and call is None and is_moved(error):
                return self.transaction(watched, read, write, redirects - 1)
            return seen, call, outcome, f"{type(error).__name__}: {reply_in(error)}", None

    def accounts(self):
        """The keys of the current bank. The epoch is read once, because it may end between two keys."""
        epoch = self.epoch()
        return [f"{{bank:{epoch}}}:{number}" for number in range(ACCOUNTS)]

    def transfer(self):
        source, target = self.random.sample(self.accounts(), 2)
        amount = self.random.randint(1, 20)
        written = []

        def write(seen, pipe):
            balances = [OPENING_BALANCE if value is None else int(value) for value in seen]
            written.extend([str(balances[0] - amount), str(balances[1] + amount)])
            pipe.set(source, written[0])
            pipe.set(target, written[1])

        seen, call, outcome, error, _ = self.transaction([source, target], lambda pipe: pipe.mget(source, target), write)
        if call is None:
            return
        ops = [
            {"op": "get", "key": source, "value": seen[0]},
            {"op": "get", "key": target, "value": seen[1]},
            {"op": "set", "key": source, "value": written[0]},
            {"op": "set", "key": target, "value": written[1]},
        ]
        self.recorder.record(call, outcome, error, op="txn", ops=ops)

    def audit(self):
        keys = self.accounts()
        _, call, outcome, _, replies = self.transaction([], None, lambda _, pipe: pipe.mget(keys))
        if outcome is DONE:  # a read without a reply says nothing
            ops = [{"op": "get", "key": key, "value": value} for key, value in zip(keys, replies[0])]
            self.recorder.record(call, DONE, op="txn", ops=ops)

    def lock(self):
        epoch, number = self.epoch(), self.random.randrange(self.arguments.keys)
        key, token = f"lock:{epoch}:{number}", self.unique()
        call = time.monotonic_ns()
        outcome, reply, _ = self.driver.run("SET", key, token, "NX", "PX", LOCK_MS)
        if outcome is not DONE or reply is None:
            return
        held_from = time.monotonic_ns()
        fenced, fence = self.incr(f"fence:{epoch}:{number}")
        time.sleep(self.random.uniform(0, LOCK_MS / 20000))
        released = None
        if self.random.random() < 0.5:
            released = time.monotonic_ns()
            self.release(key, token)
        fields = {"key": key, "ttl_ms": LOCK_MS, "held_from": held_from, "released": released}
        self.recorder.record(call, DONE, op="lock", fence=fence if fenced else None, **fields)

    def release(self, key, token):
        """Compares the token first: if the lock has expired, another client may hold it now."""

        class Lost(RedisError):
            pass

        def write(seen, pipe):
            if seen != token:
                raise Lost("not ours any more")
            pipe.delete(key)

        self.transaction([key], lambda pipe: pipe.get(key), write)


def main():
    ctypes.CDLL(None).prctl(1, signal.SIGKILL)  # PR_SET_PDEATHSIG
    stopping = []
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))
    logging.disable(logging.CRITICAL)  # RedisCluster logs each retry
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mode", choices=list(DRIVERS), required=True)
    parser.add_argument("--nodes", required=True)
    parser.add_argument("--history", required=True)
    for name in ("first_id", "seed", "start_ns", "epoch_ms", "keys", "pause_us", "eviction"):
        parser.add_argument(f"--{name}", type=int, required=True)
    parser.add_argument("--seconds", type=float, required=True)
    Load(parser.parse_args()).run(stopping)


if __name__ == "__main__":
    main()
