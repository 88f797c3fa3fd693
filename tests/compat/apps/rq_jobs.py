"""RQ: jobs with results, dependencies, retries and times. No job may be lost with the leader."""

from datetime import timedelta
import time

from redis import Redis
from redis.exceptions import RedisError
from rq import Queue, Retry
from rq.job import Job

from scenario import URL, await_jobs, until, while_leader_is_lost


def add(a, b):
    return a + b


def now():
    return time.time()


def note(number):
    """Notes the job in Redis, so that it counts as done even if the worker can't report it."""
    Redis.from_url(URL).rpush("noted", number)


def fail_once(key):
    if Redis.from_url(URL).incr(key) == 1:
        raise ValueError("the first time")
    return "the second time"


def finished(job):
    until(lambda: job.get_status() == "finished", f"{job} is finished: {job.get_status()}")
    return job.result


def check_features(redis, queue):
    jobs = [queue.enqueue(add, i, 1) for i in range(10)]
    assert [finished(job) for job in jobs] == list(range(1, 11))
    first = queue.enqueue(add, 1, 1)
    second = queue.enqueue(now, depends_on=first)
    finished(second)
    assert first.get_status() == "finished"
    assert finished(queue.enqueue(fail_once, "failures", retry=Retry(max=2))) == "the second time"
    failed = queue.enqueue(add, 1, "one")
    until(lambda: failed.get_status() == "failed", "the job fails")
    assert failed.id in queue.failed_job_registry
    begin = time.time()
    assert finished(queue.enqueue_in(timedelta(seconds=2), now)) >= begin + 1
    assert Job.fetch(first.id, connection=redis).result == 2


def check_none_is_lost(redis, queue):
    numbers = while_leader_is_lost(lambda number: queue.enqueue(note, number) and number, RedisError)
    await_jobs(numbers, lambda: [int(number) for number in redis.lrange("noted", 0, -1)])


def main():
    redis = Redis.from_url(URL)
    queue = Queue(connection=redis)
    check_features(redis, queue)
    check_none_is_lost(redis, queue)


if __name__ == "__main__":
    # A worker finds functions by the name of their module. As the main program this file has none.
    import rq_jobs

    rq_jobs.main()
