"""Common uses of Redis, written as applications write them. Many clients run one recipe at the same time, and the
recipe judges the result by its own invariant.

A command whose reply is lost may or may not have taken effect. A recipe repeats it only if it is idempotent.
Otherwise the recipe records it as unknown, and its invariant allows for both outcomes of exactly these commands."""

import bisect
import collections
import itertools
import random
import threading

from tests.harness.cluster import TIME_FACTOR, LeaderClient, patience
from tests.harness.wire import ConnectionLost, ErrorReply, encode

CLIENTS = 50


class Unknown(Exception):
    """The command may or may not have taken effect."""


class Client(LeaderClient):
    def __init__(self, addresses, number):
        super().__init__(addresses, timeout=patience(30))
        self.number = number
        self.watching = None  # the connection on which WATCH was sent

    def call(self, *args):
        try:
            return self._checked(super().call(*args))
        except ConnectionLost as error:
            raise Unknown from error

    def insist(self, *args):
        """Repeats an idempotent command until it has a reply."""
        while True:
            try:
                return self.call(*args)
            except Unknown:
                pass

    def watch(self, key):
        self.insist("WATCH", key)
        self.watching = self.connection

    def commit(self, *command):
        """Runs the command in a transaction. False if it had no effect."""
        if self.connection is not self.watching:
            return False  # the WATCH was lost with its connection
        try:
            self.connection.send_raw(encode("MULTI") + encode(*command) + encode("EXEC"))
            _, queued, reply = (self.connection.read() for _ in range(3))
        except ConnectionLost as error:
            self.close()
            raise Unknown from error
        if any(isinstance(one, ErrorReply) and one.definite for one in (queued, reply)):
            self.close()
            return False
        return self._checked(reply) is not None

    @staticmethod
    def _checked(reply):
        if isinstance(reply, ErrorReply):
            raise Unknown if reply.code == "UNKNOWN" else AssertionError(reply)
        return reply


class Recipe:
    GOAL = 500  # how much progress() makes a run

    def __init__(self, test):
        self.test = test  # for its assertions
        self.stop = threading.Event()
        self.done = []  # a record of each step that has succeeded
        self.unknown = []  # and of each step whose outcome is unknown

    def step(self, client, second):
        """Each client calls this again and again, in its own thread. `second` is its second connection."""
        raise NotImplementedError

    def progress(self):
        return len(self.done)

    def check(self, client):
        """Called after all clients have stopped."""
        raise NotImplementedError


class Limiter(Recipe):
    """SCRIPT replies whether the request may pass, and with its time in microseconds."""

    GOAL = 30
    SCRIPT = ARGUMENTS = None

    def __init__(self, test):
        super().__init__(test)
        self.refused = []

    def step(self, client, second):
        try:
            passed, now_us = client.call("EVAL", self.SCRIPT, 1, "limiter", *self.ARGUMENTS)
            (self.done if passed else self.refused).append(now_us)
        except Unknown:
            self.unknown.append(client.number)

    def progress(self):
        return min(len(self.done), len(self.refused))


class SlidingWindow(Limiter):
    LIMIT, WINDOW_US = ARGUMENTS = 10, 200_000
    SCRIPT = """
        local time = redis.call('TIME')
        local now = time[1] * 1000000 + time[2]
        redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now - ARGV[2])
        if redis.call('ZCARD', KEYS[1]) >= tonumber(ARGV[1]) then return {0, now} end
        redis.call('ZADD', KEYS[1], now, time[1] .. '.' .. time[2] .. '-' .. math.random(1000))
        redis.call('EXPIRE', KEYS[1], 60)
        return {1, now}"""

    def check(self, client):
        passed = sorted(self.done)

        def in_window(end_us):
            return bisect.bisect(passed, end_us) - bisect.bisect(passed, end_us - self.WINDOW_US)

        self.test.assertLessEqual(max(map(in_window, passed)), self.LIMIT, "too many requests passed")
        fewest = min(map(in_window, self.refused))
        self.test.assertGreaterEqual(fewest + len(self.unknown), self.LIMIT, "a request was refused below the limit")


class TokenBucket(Limiter):
    """The bucket holds time, so that the arithmetic is exact: a token is TOKEN_US of it."""

    CAPACITY_US, TOKEN_US = ARGUMENTS = 200_000, 20_000
    SCRIPT = """
        local time = redis.call('TIME')
        local now = time[1] * 1000000 + time[2]
        local bucket = redis.call('HMGET', KEYS[1], 'level', 'at')
        local level = math.min(ARGV[1], (bucket[1] or ARGV[1]) + now - (bucket[2] or now))
        local passes = level >= tonumber(ARGV[2]) and 1 or 0
        redis.call('HSET', KEYS[1], 'level', level - passes * ARGV[2], 'at', now)
        return {passes, now}"""

    def check(self, client):
        level_us, before_us = self.CAPACITY_US, 0
        for now_us, refused in sorted([(at, False) for at in self.done] + [(at, True) for at in self.refused]):
            level_us, before_us = min(self.CAPACITY_US, level_us + now_us - before_us), now_us
            tokens = level_us // self.TOKEN_US
            if refused:
                self.test.assertLessEqual(tokens, len(self.unknown), "a request was refused although a token was left")
            else:
                self.test.assertGreater(tokens, 0, "a request passed without a token")
                level_us -= self.TOKEN_US


class Lock(Recipe):
    """Clients poll for a lock with exponential backoff. The holder increments a counter with GET and SET, which
    loses increments unless the lock excludes the others. The lock's TTL is longer than the test."""

    GOAL = 20

    def __init__(self, test):
        super().__init__(test)
        self.tokens = itertools.count()
        self.holder = threading.Lock()

    def step(self, client, second):
        token = b"%d" % next(self.tokens)
        pause_s = 0.02
        while not self.stop.wait(random.uniform(0, pause_s)):
            if self.acquire(client, token):
                self.work(client)
                self.release(client, token)
                return
            pause_s = min(2 * pause_s, 4 * TIME_FACTOR)

    def acquire(self, client, token):
        try:
            return client.call("SET", "lock", token, "NX", "EX", 3600) == "OK"
        except Unknown:
            self.unknown.append(token)
            return client.insist("GET", "lock") == token

    def work(self, client):
        self.test.assertTrue(self.holder.acquire(blocking=False), "two clients hold the lock")
        count = int(client.insist("GET", "count") or 0) + 1
        client.insist("SET", "count", count)
        self.done.append(count)
        self.holder.release()

    def release(self, client, token):
        may_be_released = False
        while True:
            try:
                held = self.delete_if_held(client, token)
                return self.test.assertTrue(held or may_be_released, "the holder has lost its lock")
            except Unknown:
                self.unknown.append(token)
                may_be_released = True

    def delete_if_held(self, client, token):
        raise NotImplementedError

    def check(self, client):
        self.test.assertEqual(self.done, list(range(1, len(self.done) + 1)))
        self.test.assertEqual(client.insist("MGET", "count", "lock"), [b"%d" % len(self.done), None])


class LockByScript(Lock):
    SCRIPT = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"

    def acquire(self, client, token):
        """As in docs/using/recipes.md. The first reply is ignored, as if it had been lost and the library had resent the command."""
        command = ("SET", "lock", token, "NX", "GET", "EX", 3600)
        client.insist(*command)
        return client.insist(*command) in (None, token)

    def delete_if_held(self, client, token):
        return client.call("EVAL", self.SCRIPT, 1, "lock", token) == 1


class LockByWatch(Lock):
    def delete_if_held(self, client, token):
        # A poller's SET NX aborts the transaction here, although it has no effect. In Redis it does not.
        while True:
            client.watch("lock")
            if client.insist("GET", "lock") != token:
                client.insist("UNWATCH")
                return False
            if client.commit("DEL", "lock"):
                return True


class OptimisticCounter(Recipe):
    """The read goes over another connection than WATCH and EXEC, as it does with a connection pool."""

    GOAL = 30

    def step(self, client, second):
        client.watch("count")
        count = int(second.insist("GET", "count") or 0) + 1
        try:
            if client.commit("SET", "count", count):
                self.done.append(count)
        except Unknown:
            self.unknown.append(count)

    def check(self, client):
        self.test.assertEqual(len(set(self.done)), len(self.done), "two increments wrote the same value")
        counts = set(range(1, int(client.insist("GET", "count")) + 1))
        self.test.assertEqual(set(self.done) - counts, set(), "acknowledged increments are lost")
        self.test.assertEqual(counts - set(self.done) - set(self.unknown), set(), "nobody wrote these values")


class Leaderboard(Recipe):
    PLAYERS = 200  # too many for the small form of a sorted set

    def step(self, client, second):
        player, points = b"player:%d" % random.randrange(self.PLAYERS), random.randint(1, 100)
        try:
            score = int(client.call("ZINCRBY", "board", points, player))
        except Unknown:
            self.unknown.append((player, points))
            return
        self.done.append((player, points))
        top = self.ranking(second, 10)
        self.test.assertGreaterEqual(dict(top).get(player, top[-1][1]), score, "the top ten miss an earlier write")

    def ranking(self, client, count):
        reply = client.insist("ZREVRANGE", "board", 0, count - 1, "WITHSCORES")
        ranking = list(zip(reply[::2], map(int, reply[1::2])))
        self.test.assertEqual(ranking, sorted(ranking, key=lambda entry: entry[::-1], reverse=True))
        return ranking

    def check(self, client):
        least, unknown = collections.Counter(), collections.Counter()
        for sums, increments in ((least, self.done), (unknown, self.unknown)):
            for player, points in increments:
                sums[player] += points
        scores = collections.Counter(dict(self.ranking(client, self.PLAYERS)))
        self.test.assertEqual(least - scores, {}, "acknowledged points are lost")
        self.test.assertEqual(scores - least - unknown, {}, "nobody gave these points")


class ReliableQueue(Recipe):
    """A consumer moves a job into its own list, and removes it from there when the job is done. After a lost reply
    it finds the job in that list. There are few producers, so that most consumers are blocked."""

    PRODUCERS = 10
    GOAL = 200

    def __init__(self, test):
        super().__init__(test)
        self.jobs = itertools.count()
        self.pushed = []

    def step(self, client, second):
        if client.number < self.PRODUCERS:
            self.produce(client)
        else:
            self.consume(client)

    def produce(self, client):
        job = next(self.jobs)
        try:
            client.call("LPUSH", "queue", job)
            self.pushed.append(job)
        except Unknown:
            self.unknown.append(job)

    def consume(self, client):
        own = f"working:{client.number}"
        try:
            job = client.call("BLMOVE", "queue", own, "RIGHT", "LEFT", 0.1)
        except Unknown:
            job = client.insist("LINDEX", own, 0)
        if job is not None:
            self.done.append(int(job))
            client.insist("LREM", own, 1, job)

    def check(self, client):
        self.test.assertEqual(client.insist("KEYS", "working:*"), [], "a job was moved, and its consumer was not told")
        jobs = self.done + [int(job) for job in client.insist("LRANGE", "queue", 0, -1)]
        self.test.assertEqual(len(set(jobs)), len(jobs), "a job was delivered twice")
        self.test.assertEqual(set(self.pushed) - set(jobs), set(), "acknowledged jobs are lost")
        self.test.assertEqual(set(jobs) - set(self.pushed) - set(self.unknown), set(), "nobody pushed these jobs")


class IdGenerator(Recipe):
    def step(self, client, second):
        earlier = max(self.done[-CLIENTS:], default=0)
        try:
            new = client.call("INCR", "id")
        except Unknown:
            self.unknown.append(client.number)
            return
        self.test.assertGreater(new, earlier, "an id is not above one that was handed out before")
        self.done.append(new)

    def check(self, client):
        self.test.assertEqual(len(set(self.done)), len(self.done), "an id was handed out twice")
        last = int(client.insist("GET", "id"))
        self.test.assertGreaterEqual(last, max(self.done))
        self.test.assertLessEqual(last - len(self.done), len(self.unknown), "ids were skipped")


class DeleteByPattern(Recipe):
    """Each client creates keys and deletes them by their pattern, while the others make the keyspace grow and
    shrink. Most use SCAN, and keep their cursor through a failover. Some use KEYS in a script."""

    GOAL = CLIENTS
    KEYS = 600  # of each client
    SCRIPT = "for _, key in ipairs(redis.call('KEYS', ARGV[1])) do redis.call('UNLINK', key) end"

    def __init__(self, test):
        super().__init__(test)
        self.rounds = itertools.count()

    def step(self, client, second):
        prefix = f"cache:{next(self.rounds)}"
        keys = [f"{prefix}:{i}" for i in range(self.KEYS)]
        kept = f"{prefix}-kept"
        client.insist("MSET", kept, 1, *(word for key in keys for word in (key, 1)))
        if client.number % 10 == 0:
            client.insist("EVAL", self.SCRIPT, 0, f"{prefix}:*")
        else:
            self.scan_and_unlink(client, f"{prefix}:*")
        self.test.assertEqual(client.insist("EXISTS", *keys), 0, "keys that match the pattern are left")
        self.done.append(kept.encode())

    @staticmethod
    def scan_and_unlink(client, pattern):
        cursor = 0
        while cursor != b"0":
            cursor, keys = client.insist("SCAN", cursor, "MATCH", pattern, "COUNT", 2000)
            if keys:
                client.insist("UNLINK", *keys)

    def check(self, client):
        self.test.assertCountEqual(client.insist("KEYS", "*"), self.done)
