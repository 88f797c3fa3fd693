"""Django Channels with channels-redis: messages to a channel and to groups. None may be lost with the leader."""

import asyncio
import threading

from asgiref.sync import async_to_sync
from channels.exceptions import ChannelFull
from channels_redis.core import RedisChannelLayer
from redis.exceptions import RedisError

from scenario import URL, await_jobs, while_leader_is_lost


def new_layer():
    """A layer as each process of a site has one."""
    return RedisChannelLayer(hosts=[URL], capacity=100)


async def check_features():
    here, there = new_layer(), new_layer()
    for number in range(100):
        await here.send("work", {"type": "job", "number": number, "bytes": b"\0\xff"})
    try:
        await here.send("work", {"type": "job"})
        raise AssertionError("the channel takes more than its capacity")
    except ChannelFull:
        pass
    received = [await there.receive("work") for _ in range(100)]
    assert received == [{"type": "job", "number": number, "bytes": b"\0\xff"} for number in range(100)]

    own = [await here.new_channel(), await there.new_channel(), await there.new_channel()]
    for channel in own:
        await here.group_add("room", channel)
    await there.group_discard("room", own[2])
    await there.group_send("room", {"type": "said", "text": "hello"})
    heard = await asyncio.gather(here.receive(own[0]), there.receive(own[1]))
    assert heard == [{"type": "said", "text": "hello"}] * 2
    try:
        await asyncio.wait_for(there.receive(own[2]), 1)
        raise AssertionError("one who left the group hears it")
    except asyncio.TimeoutError:
        pass
    await here.flush()
    await there.close_pools()


async def receive(seen):
    layer = new_layer()
    while True:
        try:
            seen.append((await layer.receive("kept"))["number"])
        except RedisError:
            await asyncio.sleep(0.1)


def check_none_is_lost():
    seen = []
    threading.Thread(target=lambda: asyncio.run(receive(seen)), daemon=True).start()
    layer = new_layer()

    def send(number):
        async_to_sync(layer.send)("kept", {"number": number})
        return number

    numbers = while_leader_is_lost(send, (RedisError, ChannelFull))
    await_jobs(numbers, seen.copy)


if __name__ == "__main__":
    asyncio.run(check_features())
    check_none_is_lost()
