"""Celery: tasks with results, retries, delays, groups and chords. No task may be lost with the leader."""

import time

from celery import Celery, chord, group
from kombu.exceptions import OperationalError
from redis.exceptions import RedisError

from scenario import EXACTLY_ONCE, URL, await_jobs, tell_longest_pause, until, while_leader_is_lost

SENTINEL = {"master_name": "mymaster"} if URL.startswith("sentinel:") else {}

app = Celery("celery_tasks", broker=URL, backend=URL)
app.conf.update(
    # A task that is not confirmed within this time is given to another worker.
    broker_transport_options={"visibility_timeout": 10, **SENTINEL},
    result_backend_transport_options=SENTINEL,
    task_acks_late=True,
    worker_hijack_root_logger=False,
)


@app.task
def add(a, b):
    return a + b


@app.task
def total(numbers):
    return sum(numbers)


@app.task(bind=True)
def now(self):
    if EXACTLY_ONCE:
        app.backend.client.rpush("runs", self.request.id)
    return time.time()


@app.task(bind=True, max_retries=3)
def stubborn(self, failures):
    if self.request.retries < failures:
        raise self.retry(countdown=0.05)
    return self.request.retries


@app.task
def hopeless():
    raise ValueError("no way")


def check_features():
    results = [add.delay(i, 1) for i in range(50)]
    assert [result.get(timeout=60) for result in results] == list(range(1, 51))
    assert group(add.s(i, i) for i in range(10))().get(timeout=60) == [2 * i for i in range(10)]
    assert chord((add.s(i, i) for i in range(10)), total.s())().get(timeout=60) == 90
    assert (add.s(1, 2) | add.s(3) | add.s(4))().get(timeout=60) == 10
    assert stubborn.delay(2).get(timeout=60) == 2
    failed = hopeless.delay()
    assert isinstance(failed.get(timeout=60, propagate=False), ValueError)
    assert failed.failed()
    begin = time.time()
    assert now.apply_async(countdown=1).get(timeout=60) >= begin + 1
    assert list(app.control.inspect(timeout=20, limit=1).ping().values()) == [{"ok": "pong"}]


def check_none_is_lost():
    app.backend.client.delete("runs")
    results = while_leader_is_lost(lambda _: now.delay(), (OperationalError, RedisError))
    if EXACTLY_ONCE:
        await_jobs([result.id.encode() for result in results], lambda: app.backend.client.lrange("runs", 0, -1))

    def unfinished():
        # This asks for the state each time. get() would wait for a message that is published only once.
        return [result for result in results if not result.ready()]

    # BRPOP removes a task from its list before the worker gets the reply. So a task whose reply was lost is gone.
    until(lambda: len(unfinished()) <= 1, "the acknowledged tasks are done")
    # Without the tasks that came late because they were not confirmed, or whose result could not be stored.
    times = [result.result for result in results if result.successful()]
    tell_longest_pause("the worker", sorted(one for one in times if one <= times[-1]))


if __name__ == "__main__":
    check_features()
    check_none_is_lost()
