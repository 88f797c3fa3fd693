"""The Python applications of failovers.py. The argument selects one."""

import asyncio
import os
import select
import sys
import time

import arq
import celery
import portalocker
import redis
from arq.connections import RedisSettings

NEAR_URL, FAR_URL = os.environ["NEAR_URL"], os.environ["FAR_URL"]
PAUSE_S = 0.05

app = celery.Celery("applications", broker=NEAR_URL, backend=NEAR_URL)


def steps():
    """Yields 0, 1, 2 and so on, until standard input is closed."""
    number = 0
    while not select.select([sys.stdin], [], [], 0)[0]:
        yield number
        print("step", flush=True)
        number += 1


@app.task(name="count_run")
def count_run(task):
    return app.backend.client.hincrby("celery-runs", task)


def run_celery():
    for number in steps():
        # A worker that loses its connection requeues its delayed tasks, and so runs them twice.
        results = [count_run.delay(f"now {number}"), count_run.apply_async([f"later {number}"], countdown=0.3)]
        assert [result.get(timeout=90) for result in results] == [1, 1]
    assert set(app.backend.client.hvals("celery-runs")) == {b"1"}


async def run_arq():
    enqueued, runs = [], []

    async def job(_, number):
        runs.append(number)

    worker = asyncio.create_task(arq.Worker([arq.func(job, name="job")], redis_settings=RedisSettings.from_dsn(FAR_URL)).async_run())
    pool = await arq.create_pool(RedisSettings.from_dsn(NEAR_URL))
    for number in steps():
        assert await pool.enqueue_job("job", number), "the job was dropped"
        enqueued.append(number)
        await asyncio.sleep(PAUSE_S)
        assert not worker.done(), worker
    while await pool.zcard(pool.default_queue_name):
        await asyncio.sleep(PAUSE_S)
    assert sorted(runs) == enqueued


def run_portalocker():
    """A rival would take the lock if it saw no subscriber."""
    near, far = (redis.Redis.from_url(url, decode_responses=True) for url in (NEAR_URL, FAR_URL))
    with portalocker.RedisLock("lock", connection=near) as lock:
        for _ in steps():
            assert far.pubsub_numsub("lock") == [("lock", 1)]
            assert lock.thread.is_alive()
            time.sleep(PAUSE_S)


if __name__ == "__main__":
    {"celery": run_celery, "arq": lambda: asyncio.run(run_arq()), "portalocker": run_portalocker}[sys.argv[1]]()
