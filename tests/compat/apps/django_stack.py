"""Django's cache, sessions and locks in database 1, and Celery's jobs in database 0. See cache_stacks_test.py."""

from celery import Celery
from celery.contrib.testing.worker import start_worker
from django.conf import settings
from django_redis.exceptions import ConnectionInterrupted
from kombu.exceptions import OperationalError
from redis.exceptions import LockError, RedisError

from scenario import URL, until, while_leader_is_lost

settings.configure(
    CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"{URL}/1"}},
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
)

from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache

PAGE = "x" * 20_000
app = Celery(broker=f"{URL}/0")
done = set()


@app.task
def job(number):
    done.add(number)


def browse(visit):
    for page in range(10):
        cache.set(f"page:{visit}:{page}", PAGE)
        cache.get(f"page:{visit}:{page}")


def order(number):
    browse(number)
    session = SessionStore()
    session["user"] = number
    session.create()
    lock = cache.lock(f"lock:order:{number}", timeout=600)
    if not lock.acquire(blocking=False):
        raise LockError("the command was resent")
    job.delay(number)
    return number, session.session_key, lock


def backlog_is_done():
    job.delay("last")  # each time, because a server without the settings may evict it
    return "last" in done


orders = while_leader_is_lost(order, (ConnectionInterrupted, OperationalError, RedisError))
for visit in range(100):
    browse(f"later:{visit}")
print("lost sessions:", sum(SessionStore(key).get("user") != number for number, key, _ in orders))
print("lost locks:", sum(not lock.owned() for _, _, lock in orders))
with start_worker(app, perform_ping_check=False):
    until(backlog_is_done, "the worker has run all jobs")
print("lost jobs:", sum(number not in done for number, _, _ in orders))
