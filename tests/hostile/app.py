"""The attacks of a client that is logged in as `app`. Each scales one dimension of a command."""

import asyncio

from tests.harness.any_command import KIB, MIB
from tests.harness.wire import encode
from tests.hostile.crowd import spend
from tests.hostile.scaled_calls import Call, takes_many, takes_text

PASSWORD = "the-password-of-app"
# With 1 GiB, a log entry may have 16 MiB, and a request 25 MiB.
REQUEST_BYTES = (MIB, 4 * MIB, 9 * MIB, 15 * MIB, 24 * MIB)
SECONDS_MAX = 4
QUIET_S = 0.3

OWN = object()  # a prefix of the message's key that no other client has
# How a client waits for a message, and how another one sends it.
RECEIVERS = {
    "subscribe": ([("SUBSCRIBE", "app:news")], lambda text: ("PUBLISH", "app:news", text)),
    "psubscribe": ([("PSUBSCRIBE", "app:*")], lambda text: ("PUBLISH", b"app:" + text, "x")),
    "ssubscribe": ([("SSUBSCRIBE", "app:news")], lambda text: ("SPUBLISH", "app:news", text)),
    "tracking": ([("HELLO", 3), ("CLIENT", "TRACKING", "ON", "BCAST")], lambda text: ("SET", b"app:" + text, "x")),
    "prefixes": ([("HELLO", 3), ("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", OWN)], lambda text: ("SET", b"app:" + text, "x")),
    "xread": ([("XREAD", "BLOCK", 0, "STREAMS", "app:news", "$")] * 20, lambda text: ("XADD", "app:news", "*", "f", text)),
    "blmove": ([("BLMOVE", "app:news", "app:news", "LEFT", "LEFT", 0)], lambda text: ("LPUSH", "app:news", text)),
    "watch": ([("WATCH", "app:news")], lambda text: ("SET", "app:news", text)),
}


class App:
    """`describe` is told what an attack has chosen, before it begins."""

    def __init__(self, crowd, random, address, leader_address, describe):
        self.crowd = crowd
        self.random = random
        self.address = address
        self.leader_address = leader_address
        self.tls = random.random() < 0.25
        self.describe = lambda text: describe(text + ", TLS" * self.tls)

    async def arguments(self, command):
        call = Call(command, self.random, distinct=self.random.random() < 0.7)
        size, clients = self.random.choice(REQUEST_BYTES), self.random.choice((1, 1, 4))
        self.describe(f"{clients} x {size // MIB} MiB of {call}")
        await self.send(clients, call.encode(size))

    async def size(self, command):
        call = Call(command, self.random).lengthen(self.random.choice(REQUEST_BYTES))
        clients = self.random.choice((1, 4, 40))
        self.describe(f"{clients} x {call}")
        await self.send(clients, call.encode(), read=self.random.random() < 0.5)

    async def connections(self, command):
        clients, size = self.random.choice(((300, MIB), (2500, 100 * KIB), (9000, 16 * KIB)))
        call = Call(command, self.random, distinct=True)
        request = call.encode(size) if takes_many(command) else call.lengthen(size).encode()
        complete = self.random.random() < 0.75
        self.describe(f"{clients} x {len(request)} bytes of {call}{'' if complete else ', without the end'}")
        await self.send(clients, request if complete else request[:-3])

    async def unread(self, command):
        call, clients = Call(command, self.random), self.random.choice((40, 600, 2500))
        request = call.encode(self.random.choice((0, KIB)))
        times = 100 * MIB // clients // len(request)
        self.describe(f"{clients} x {times} x {len(request)} bytes of {call}")
        await self.send(clients, request * times, read=False)

    async def transaction(self, command):
        call, size = Call(command, self.random), self.random.choice((16 * KIB, *REQUEST_BYTES[:-1]))
        request = call.encode()
        times = size // len(request)
        self.describe(f"{times} x {call}")
        await self.send(1, encode("MULTI") + request * times + encode("EXEC"))

    async def script(self, command):
        call, times = Call(command, self.random), self.random.choice((1000, 100_000))
        self.describe(f"{times} x {call}")
        text = f"local r = {{}} for i = 1, {times} do r[i] = redis.call(unpack(ARGV)) end return r"
        await self.send(1, encode("EVAL" if "write" in command.flags else "EVAL_RO", text, 0, *call.once()))

    async def receivers(self, kind):
        waits, message = RECEIVERS[kind]
        clients, size = self.random.choice((30, 600, 5000)), self.random.choice((100, 15 * KIB, MIB, 15 * MIB))
        times, read = min(20_000, 30 * MIB // size), self.random.random() < 0.5
        self.describe(f"{times} messages of {size} bytes for {clients} clients that {'read' if read else 'do not read'}")
        sender = await self.login(self.leader_address)
        for index, link in enumerate(await self.join(clients)):
            calls = ([b"app:" + b"x" * index if word is OWN else word for word in words] for words in waits)
            self.start(link, b"".join(encode(*words) for words in calls), read)
        await self.until_quiet()
        self.start(sender, encode(*message(b"x" * size)) * times, read=True)
        await self.until_quiet()

    async def login(self, address):
        link = self.crowd.link()
        await link.connect(address, self.tls)
        # A client moves to an I/O thread in its third turn.
        for words in (("AUTH", "app", PASSWORD), ("READONLY",), ("PING",), ("PING",)):
            await link.call(*words)
        return link

    async def join(self, clients):
        links = []

        async def lane(count):
            for _ in range(count):
                links.append(await self.login(self.address))

        lanes = min(clients, 100)
        await asyncio.gather(*(self.crowd.start(lane(clients // lanes)) for _ in range(lanes)))
        return links

    def start(self, link, data, read):
        self.crowd.start(link.send(data))
        if read:
            self.crowd.start(link.read_all())

    async def send(self, clients, data, read=True):
        """All clients log in first, and then send at once."""
        for link in await self.join(clients):
            self.start(link, data, read)
        await self.until_quiet()

    async def until_quiet(self):
        """Waits until the node answers, but neither takes nor sends anything else."""

        async def watch():
            probe = await self.login(self.address)
            while True:
                before = self.crowd.sent + self.crowd.received
                await probe.call("PING")
                await asyncio.sleep(QUIET_S)
                await probe.call("PING")
                if self.crowd.sent + self.crowd.received - before < 200:  # only the probe's own bytes
                    return

        tasks = [self.crowd.start(watch()), self.crowd.start(spend(SECONDS_MAX))]
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in tasks:
            task.cancel()


def attacks(commands):
    """Pairs of a method of App and its argument."""
    yield from (("receivers", kind) for kind in RECEIVERS)
    for command in commands:
        dimensions = {
            "arguments": takes_many(command),
            "size": takes_text(command),
            "connections": True,
            "unread": True,
            "transaction": True,
            "script": "noscript" not in command.flags,
        }
        yield from ((dimension, command) for dimension, applies in dimensions.items() if applies)
