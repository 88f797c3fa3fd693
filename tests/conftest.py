"""How pytest runs the cases: tiers, timeouts and network namespaces. pytest.ini describes the markers."""

import collections
import contextlib
import functools
import multiprocessing
import os
import threading
import traceback
import unittest
from unittest import mock

import pytest

from scripts.dev.select_tests import PLATFORM_TESTS
from tests.harness import tolerance
from tests.harness.beside_redis import newer_server
from tests.harness.cluster import ROOT, TIME_FACTOR, Cluster, ClusterTestCase, die_with_parent
from tests.harness.own_network import enter_own_network
from tests.harness.tiers import TIERS, tier_of, tiers_in

# These only end a case that hangs. Each wait within a case has its own, shorter limit.
CASE_TIMEOUT_S = {"quick": 600, "ci": 900, "timing": 600, "long": 3600}

collect_ignore = PLATFORM_TESTS


def pytest_addoption(parser):
    parser.addoption("--tier", action="append", choices=TIERS, help="run only the cases of this tier; may be repeated")


class MainThreadWorkers:
    """Keeps the cases of each xdist worker on its main thread.

    With --verbose, xdist first asks a new worker for its platform. If the main thread is still finishing that request,
    execnet before 2.1 runs the cases on another thread. There, timeouts cannot use a signal, and with Python 3.11 every
    forked multiprocessing.Process exits with status 1."""

    def __init__(self, options):
        self.options = options

    @pytest.hookimpl(hookwrapper=True, optionalhook=True)
    def pytest_xdist_newgateway(self):
        with mock.patch.object(self.options, "verbose", 0):
            yield


def pytest_configure(config):
    config.pluginmanager.register(MainThreadWorkers(config.option))
    os.environ["PYTHONPATH"] = ROOT  # for the modules that cases run as programs
    os.environ.setdefault("TSAN_OPTIONS", f"suppressions={ROOT}/tests/tsan.supp")
    unittest.TestCase.subTest = annotated_subtest


@contextlib.contextmanager
def annotated_subtest(_case, msg="", **params):
    """pytest ends a case at its first failed subtest, but would not say which one that was."""
    try:
        yield
    except Exception as error:
        error.add_note(f"in subtest {msg} {params or ''}")
        raise


def tier(item):
    return tier_of([marker.name for marker in item.iter_markers()])


def mistake_in(item):
    if not issubclass(item.cls or object, unittest.TestCase):
        return "write this case as a method of a unittest.TestCase"
    if tier(item) not in tiers_in(item.path):
        return f"scripts/test.sh would not find this case; write pytest.mark.{tier(item)} in its own file"
    if issubclass(item.cls, ClusterTestCase) and any(marker.name == "production_timeouts" for marker in item.own_markers):
        return "this case shares its cluster, so production_timeouts must be on its class"
    return None


def pytest_collection_modifyitems(config, items):
    wanted = config.getoption("tier") or TIERS
    omitted = {item for item in items if tier(item) not in wanted and not mistake_in(item)}
    config.hook.pytest_deselected(items=list(omitted))
    items[:] = [item for item in items if item not in omitted]
    for item in items:
        if config.getoption("timeout") is None:
            item.add_marker(pytest.mark.timeout(CASE_TIMEOUT_S[tier(item)] * TIME_FACTOR))
        if item.get_closest_marker("own_network"):
            item.runtest = functools.partial(run_in_own_network, item)
    # A class runs in one worker. The largest start first, so that none is left to run alone at the end.
    sizes = collections.Counter(item.parent for item in items)
    items.sort(key=lambda item: -sizes[item.parent])


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    if mistake := mistake_in(item):
        item.runtest = functools.partial(pytest.fail, mistake, pytrace=False)
    tolerance.longer_waits = not item.get_closest_marker("timing")
    tolerance.long_timeouts = tier(item) in ("quick", "ci") and not item.get_closest_marker("production_timeouts")
    # On a busy machine, any start may be slow enough for LOADING. Clients wait instead, unless the case removes this.
    os.environ.pop("RAFTKV_TEST_LOADING_DELAY_MS", None)
    if tolerance.longer_waits:
        os.environ["RAFTKV_TEST_LOADING_DELAY_MS"] = "600000"


@pytest.fixture(scope="class", autouse=True)
def class_cleanup_errors(request):
    """pytest 7 discards them, but that is where a shared cluster reports a crashed node or a sanitizer's finding."""
    yield
    for _, error, _ in getattr(request.cls, "tearDown_exceptions", ()):
        raise error


@pytest.fixture
def newer_servers():
    """Installs Redis 8 and Valkey 9 in advance, because a case in its own network cannot download them."""
    newer_server("redis")


@contextlib.contextmanager
def keeping_failed_clusters(result):
    """A failure reaches only unittest's result object, or threading.excepthook. Cleanups and tearDownClass() cannot see it."""

    def report(original, *details):
        Cluster.note_failed_case()
        original(*details)

    with contextlib.ExitStack() as patches:
        for owner, name in ((result, "addError"), (result, "addFailure"), (threading, "excepthook")):
            patches.enter_context(mock.patch.object(owner, name, functools.partial(report, getattr(owner, name))))
        yield


@pytest.hookimpl(hookwrapper=True, trylast=True)
def pytest_runtest_call(item):
    # pytest passes the item to unittest as the result object.
    with contextlib.nullcontext() if mistake_in(item) else keeping_failed_clusters(item):
        yield


def run_in_own_network(item):
    """Forks, because an unprivileged process cannot return from a namespace, nor enter one while it has several threads."""

    def run():
        die_with_parent()
        if not enter_own_network():
            return sender.send(("skip", "this user cannot create a network namespace"))
        result, in_threads = unittest.TestResult(), []
        threading.excepthook = lambda raised: in_threads.extend(traceback.format_exception(raised.exc_value))
        with keeping_failed_clusters(result):
            unittest.TestSuite([item.cls(item.name)]).run(result)
        if in_threads or not result.wasSuccessful():
            return sender.send(("fail", "\n".join(in_threads + [text for _, text in result.errors + result.failures])))
        sender.send(("skip", result.skipped[0][1]) if result.skipped else ("pass", ""))

    receiver, sender = multiprocessing.Pipe(duplex=False)
    child = multiprocessing.get_context("fork").Process(target=run)
    with sender:
        child.start()
    try:
        outcome, text = receiver.recv()
    finally:
        child.kill()
        child.join()
    if outcome == "skip":
        pytest.skip(text)
    if outcome == "fail":
        pytest.fail(text, pytrace=False)
