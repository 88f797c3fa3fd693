"""The application for redis-py. See ../failover.py."""

import itertools
import os
import sys
import threading
import time

import redis

name, block, password, *workloads = sys.argv[1:]


def counter(client, key, _):
    return client.incr(key)


def pipeline(client, key, _):
    commands = client.pipeline(transaction=False)
    for _ in range(10):
        commands.incr(key)
    return commands.execute()[-1]


def pop(client, key, _):
    return int(client.blpop(key, 1)[1])


def lock(client, key, number):
    return int(bool(client.set(f"{key}:{number}", 1, nx=True, ex=60)))


def watch(client, key, _):
    with client.pipeline() as transaction:
        try:
            transaction.watch(key)
            value = int(transaction.get(key) or 0) + 1
            transaction.multi()
            transaction.set(key, value).execute()
            return value
        except redis.WatchError:
            return 0


def run(workload):
    scope = {"redis": redis, "password": password}
    exec(block, scope)
    for number in itertools.count():
        try:
            result = globals()[workload](scope["client"], f"{name}:{workload}", number)
        except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
            result = repr(error)
        os.write(1, f"{workload} {result}\n".encode())
        time.sleep(0.02)


for each in workloads:
    threading.Thread(target=run, args=(each,)).start()
