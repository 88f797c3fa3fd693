"""Django with django-redis: the cache, its locks and its sessions. Nothing may be lost with the leader."""

import time

from django.conf import settings

from scenario import URL, while_leader_is_lost

settings.configure(
    # Not the first database, as in Django's documentation.
    CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"{URL}/1", "KEY_PREFIX": "site"}},
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
)

from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache
from django_redis.exceptions import ConnectionInterrupted
from redis.exceptions import LockNotOwnedError, RedisError


def check_cache():
    value = {"text": "ü", "list": [1, None, {"deep": True}], "bytes": b"\0\xff"}
    cache.set("value", value)
    assert cache.get("value") == value
    assert cache.get("absent", "default") == "default"
    assert cache.add("value", 1) is False
    assert cache.get_or_set("made", lambda: 5) == 5
    cache.set("count", 10)
    assert cache.incr("count", 5) == 15
    assert cache.decr("count") == 14
    cache.set_many({f"page:{i}": i for i in range(300)})
    assert cache.get_many([f"page:{i}" for i in range(300)]) == {f"page:{i}": i for i in range(300)}
    assert sorted(cache.iter_keys("page:29*")) == ["page:29", *(f"page:{i}" for i in range(290, 300))]
    assert cache.delete_pattern("page:*") == 300
    assert cache.keys("page:*") == []
    cache.set("short", 1, timeout=2)
    assert cache.ttl("short") in (1, 2)
    assert cache.ttl("absent") == 0
    cache.set("touched", 1, timeout=2)
    assert cache.touch("touched", 60)
    time.sleep(2.1)
    assert cache.get("short") is None
    assert cache.get("touched") == 1


def check_locks():
    lock = cache.lock("report", timeout=2)
    assert lock.acquire()
    assert not cache.lock("report", timeout=2).acquire(blocking=False)
    time.sleep(2.1)
    with cache.lock("report", timeout=60):
        try:
            lock.release()
        except LockNotOwnedError:
            return
    raise AssertionError("a lock that was over has been released")


def check_sessions():
    session = SessionStore()
    session["user"] = 7
    session.create()
    first = session.session_key
    assert SessionStore(first)["user"] == 7
    session.cycle_key()
    assert not session.exists(first)
    assert SessionStore(session.session_key)["user"] == 7
    session.flush()
    assert SessionStore(session.session_key).load() == {}


def check_none_is_lost():
    def write(number):
        cache.set(f"kept:{number}", number)
        return number

    numbers = while_leader_is_lost(write, (ConnectionInterrupted, RedisError))
    assert cache.get_many([f"kept:{number}" for number in numbers]) == {f"kept:{number}": number for number in numbers}


if __name__ == "__main__":
    check_cache()
    check_locks()
    check_sessions()
    check_none_is_lost()
    cache.clear()
    assert cache.get("made") is None
