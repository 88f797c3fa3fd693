"""The application for redis-py. See ../outage.py."""

import json
import sys

import redis

_, block, password = sys.argv[1:]


class Client:
    def __init__(self):
        scope = {"redis": redis, "password": password}
        exec(block, scope)
        self.client = scope["client"]
        self.transaction = self.client.pipeline()

    def subscribe(self, channel):
        with self.client.pubsub() as subscriber:
            subscriber.subscribe(channel)
            subscriber.get_message(timeout=None)

    def call(self, step, key):
        client, transaction = self.client, self.transaction
        return {
            "connect": client.ping,
            "auth": lambda: client.auth(password),
            "select": lambda: client.select(1),
            "get": lambda: (transaction if transaction.watching else client).get(key),
            "set": lambda: client.set(key, "value"),
            "lock": lambda: client.set(key, "stolen", nx=True),
            "pop": lambda: client.blpop(key),
            "subscribe": lambda: self.subscribe(key),
            "watch": lambda: transaction.watch(key),
            "unwatch": transaction.unwatch,
            "multi": transaction.multi,
            "queue": lambda: transaction.set(key, "value"),
            "exec": transaction.execute,
            "discard": transaction.reset,
        }[step]()


clients = {}
for line in sys.stdin:
    name, step, key = line.split()
    try:
        if step == "connect":
            clients[name] = Client()
        value = clients[name].call(step, key)
        result = {"value": value.decode() if isinstance(value, bytes) else bool(value)}
    except redis.RedisError as error:
        clients[name].transaction = clients[name].client.pipeline()
        result = {"error": repr(error)}
    print(json.dumps(result), flush=True)
