"""After an outage that exceeds the sidecar proxy's timeout, no client library reports a result that is not true."""

import concurrent.futures
import re
import unittest

from tests.harness.cluster import HOST, ONE_LEADER, TIME_FACTOR, Cluster, until
from tests.harness.outage import SteppedApplication
from tests.harness.pages import blocks_of, section_of
from tests.harness.sidecar import Sidecar

SECTION = ("../using/failover.md", "The sidecar proxy")
PHP = {
    "phpredis": "$client = new Redis(); $client->connect('127.0.0.1', 6400); $client->auth($password);",
    "Predis": "$client = new Predis\\Client(['host' => '127.0.0.1', 'port' => 6400, 'password' => $password]);",
}
# The steps before and during the outage. The application gives up at the first error, and keeps its client.
STATES = {
    "idle": ("", "set"),
    "popping": ("", "pop"),
    "logging-in": ("", "auth"),
    "subscribing": ("", "subscribe"),
    "selecting": ("", "select"),
    "selected": ("select", "set"),
    "before-multi": ("", "multi queue exec"),
    "in-multi": ("multi", "queue exec"),
    "before-exec": ("multi queue", "exec"),
    "before-discard": ("multi queue", "discard set"),
    "before-watch": ("", "watch"),
    "watching": ("watch", "get"),
    "before-unwatch": ("watch", "unwatch"),
    "watching-before-multi": ("watch", "multi queue exec"),
    "watching-before-exec": ("watch multi queue", "exec"),
}


class LongOutage(unittest.TestCase):
    def test_every_library_in_every_state(self):
        cluster = self.enterContext(Cluster(1, ONE_LEADER, password="secret"))
        proxy = self.enterContext(Sidecar(cluster, "--outcome_timeout_ms", int(300 * TIME_FACTOR)))
        self.node = cluster.nodes[0]
        libraries = re.findall(r"^\| (\S+)", section_of(*SECTION), re.MULTILINE)[2:]
        self.apps = []
        for library, block in [*zip(libraries, blocks_of(*SECTION), strict=True), *PHP.items()]:
            self.apps.append(SteppedApplication(cluster, library, block.replace("127.0.0.1", HOST).replace("6400", str(proxy.port))))
            self.addCleanup(self.apps[-1].close)

        self.in_every_state(self.prepare)
        self.node.kill()
        until(lambda: proxy.metric("ready") == 0, 30, "the proxy notices the outage")
        self.in_every_state(self.interrupt)
        self.node.start()
        until(lambda: proxy.metric("ready") == 1, 60, "the proxy is ready again")
        self.in_every_state(self.check)

    def in_every_state(self, action):
        """The libraries run in parallel, each with one state at a time."""
        outcomes = {}
        for app in self.apps:
            thread = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
            outcomes |= {(app.library, state): thread.submit(action, app, state) for state in STATES}
        for (library, state), outcome in outcomes.items():
            with self.subTest(library=library, state=state):
                outcome.result()

    def succeed(self, app, state, steps, key):
        """Retries, because a library may first have to reconnect, and the short timeout can also expire on a busy machine."""
        last = {}

        def attempt():
            # phpredis does not reconnect by itself if it has lost a transaction.
            gone = "went away" in last.pop("error", "")
            connect = "connect select " if state == "selected" else "connect "
            last.update(app.run(state, connect + steps if gone else steps, key))
            return "value" in last

        until(attempt, 30, last, pause=0.1)
        return last["value"]

    def databases_with(self, key):
        with self.node.connect() as direct:
            return [database for database in (0, 1) if direct.pipeline([("SELECT", database), ("GET", key)])[1] == b"value"]

    def prepare(self, app, state):
        self.succeed(app, state, "connect " + STATES[state][0], "refused")

    def interrupt(self, app, state):
        result = app.run(state, STATES[state][1], "refused")
        self.assertFalse(result.get("value"))

    def check(self, app, state):
        key = f"{app.library}:{state}"
        self.assertTrue(self.succeed(app, state, "set", key))
        # Some libraries remember a failed SELECT, and repeat it when they reconnect.
        self.assertIn(self.databases_with(key), {"selected": [[1]], "selecting": [[0], [1]]}.get(state, [[0]]))
        self.assertFalse(self.succeed(app, state, "lock", key))
        self.assertEqual(self.succeed(app, state, "get", key), "value")
        if state == "watching":  # an error does not end a watch, as in Redis
            self.succeed(app, state, "unwatch", key)
        self.assertTrue(self.succeed(app, state, "multi queue exec", key + ":multi"))
        self.assertEqual(self.databases_with(key + ":multi"), self.databases_with(key))
        self.assertEqual(self.databases_with("refused"), [])
