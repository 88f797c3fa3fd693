"""The status page in a browser. It must be correct within seconds, and must need no other site.

To renew the pictures in docs/pictures, the README's included, run this on an idle machine. It takes three minutes.

    scripts/bootstrap.sh dev
    RAFTKV_RENEW_PICTURES=1 scripts/test.sh operations/status_page -- -k while_nodes_fail
"""

import json
import math
import os
import random
import re
import signal
import subprocess
import sys
import threading
import time

import pytest

from tests.harness.cluster import BUILD_DIR, CLI, HOST, ROOT, TIME_FACTOR, ClusterTestCase, die_with_parent, patience, until, waited_s
from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from tests.harness.shards import ShardedCluster
from tests.harness.wire import ConnectionLost, ErrorReply

pytestmark = [pytest.mark.long, pytest.mark.timing]

DOCS = os.path.join(ROOT, "docs", "pictures")
WIDE = {"width": 1120, "height": 900, "deviceScaleFactor": 1.5, "mobile": False}
PHONE = {"width": 390, "height": 844, "deviceScaleFactor": 2, "mobile": True}
RIGHT_WITHIN_S = 3.0
LONG_NAME = "raftkv-0.raftkv-headless.production-eu-west-1.svc.cluster.local:7001"

# Notes the time of each sentence, because the test may look at the page late.
SENTENCES = """
window.sentences = [];
addEventListener("DOMContentLoaded", () => {
  const what = document.getElementById("what");
  const note = () => sentences.push([Date.now() / 1000, what.textContent.replaceAll("\\u00a0", " ")]);
  new MutationObserver(note).observe(what, {childList: true});
});
"""

# Finds texts whose colour is too similar to their background. WCAG requires a contrast of 4.5.
PALE_TEXTS = """
const canvas = document.createElement("canvas").getContext("2d", {willReadFrequently: true});
const rgba = (colour) => {
  canvas.clearRect(0, 0, 1, 1);
  canvas.fillStyle = colour;
  canvas.fillRect(0, 0, 1, 1);
  return [...canvas.getImageData(0, 0, 1, 1).data];
};
const linear = (part) => (part <= 10 ? part / 255 / 12.92 : ((part / 255 + 0.055) / 1.055) ** 2.4);
const light = ([r, g, b]) => 0.2126 * linear(r) + 0.7152 * linear(g) + 0.0722 * linear(b);
const behind = (element) => {
  for (; element; element = element.parentElement) {
    const colour = rgba(getComputedStyle(element).backgroundColor);
    if (colour[3] === 255) return colour;
  }
  return [255, 255, 255];
};
const hasText = (element) => [...element.childNodes].some((node) => node.nodeType === 3 && node.data.trim());
return [...document.querySelectorAll("body *")].filter(hasText).map((element) => {
  const style = getComputedStyle(element);
  const text = rgba(element instanceof SVGElement ? style.fill : style.color);
  const [less, more] = [light(text), light(behind(element))].sort((a, b) => a - b);
  return [(more + 0.05) / (less + 0.05), element.textContent];
}).filter(([contrast]) => contrast < 4.5);
"""


def compress(path):
    subprocess.run(["pngquant", "--force", "--nofs", "--output", path, "64", path], check=True)
    subprocess.run(["optipng", "-quiet", "-o3", "-strip", "all", path], check=True)


class Traffic:
    """Sends commands to the leader, with a rate that rises and falls."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while not self.stopping.is_set():
            try:
                with self.cluster.wait_leader(60).connect() as client:
                    self.send(client)
            except (OSError, ConnectionLost):  # TimeoutError is an OSError, too
                continue

    def send(self, client):
        while not self.stopping.wait(0.02):
            pairs = round(25 + 15 * math.sin(time.monotonic() / 7))
            replies = client.pipeline([("SET", f"key:{i}", "x" * 100) for i in range(pairs)] + [("GET", "key:0")] * pairs)
            if len(replies) < 2 * pairs or isinstance(replies[-1], ErrorReply):
                return

    def stop(self):
        self.stopping.set()
        self.thread.join(timeout=patience(70))


class PageTestCase(ClusterTestCase):
    NODES = 3
    FLAGS = ("--maxmemory=256mb", "--sentinel_name=orders")
    FOR_DOCS = "RAFTKV_RENEW_PICTURES" in os.environ

    def setUp(self):
        super().setUp()
        self.pictures = DOCS if self.FOR_DOCS else os.path.join(BUILD_DIR, "pictures")
        os.makedirs(self.pictures, exist_ok=True)
        options = webdriver.ChromeOptions()
        options.binary_location = "/usr/bin/chromium"
        for argument in (
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--hide-scrollbars",
            "--disable-dev-shm-usage",
            "--font-render-hinting=none",
        ):
            options.add_argument(argument)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
        service = Service("/usr/bin/chromedriver", env={**os.environ, "FONTCONFIG_FILE": self.fonts()})
        self.browser = webdriver.Chrome(service=service, options=options)
        self.addCleanup(self.browser.quit)
        self.browser.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": SENTENCES})
        self.look(WIDE)

    def fonts(self):
        """Sets a font. The page uses the system's font, and that of a bare Debian is not what most people have."""
        path = os.path.join(self.cluster.home, "fonts.conf")
        with open(path, "w") as file:
            file.write(
                '<?xml version="1.0"?><!DOCTYPE fontconfig SYSTEM "fonts.dtd"><fontconfig>'
                "<include>/etc/fonts/fonts.conf</include>"
                '<match><edit name="family" mode="prepend" binding="strong"><string>Inter</string></edit></match>'
                "</fontconfig>"
            )
        return path

    def look(self, size, scheme="light", **more):
        self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {**size, **more})
        feature = {"name": "prefers-color-scheme", "value": scheme}
        self.browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [feature]})

    def picture(self, name, size=WIDE, scheme="light"):
        """Takes a picture of the whole page, or of the part that a phone shows first. All texts must be
        readable."""
        self.look(size, scheme)
        if size is WIDE:
            self.look(size, scheme, height=self.browser.execute_script("return document.documentElement.scrollHeight"))
        self.assertLessEqual(self.browser.execute_script("return document.documentElement.scrollWidth"), size["width"])
        self.assertEqual(self.browser.execute_script(PALE_TEXTS), [], f"{name}: hard to read")
        path = os.path.join(self.pictures, f"{name}.png")
        self.browser.save_screenshot(path)
        if self.FOR_DOCS:
            self.addCleanup(compress, path)  # later, because the nodes need the processor now

    def texts(self, selector):
        """The texts of all elements at the same moment. The page replaces many elements each second."""
        script = "return [...document.querySelectorAll(arguments[0])].map((element) => element.textContent)"
        return self.browser.execute_script(script, selector)

    def open(self, node, credentials=""):
        """Returns when the page was loaded. On a busy machine the browser alone needs seconds for that."""
        self.browser.get(f"http://{credentials}{HOST}:{node.http_port}/")
        return self.now()

    def now(self):
        """The time, and by process: how long it has waited for a core so far."""
        nodes = [node.process.pid for node in self.cluster.nodes]
        browser = [self.browser.service.process.pid]
        for pid in browser:
            try:
                with open(f"/proc/{pid}/task/{pid}/children") as file:
                    browser += map(int, file.read().split())
            except OSError:
                pass  # it has ended
        return time.time(), *({pid: waited_s(pid) for pid in pids} for pids in (nodes, browser))

    def without_core(self, before, after):
        """For how long the sentence may have been late because the machine was busy. What the page says passes
        through the processes of the browser one after the other. It comes from one node, and depends on at most one
        more, as a leader is elected by two."""
        nodes, browser = (
            sorted(max(0, waited - old.get(pid, 0)) for pid, waited in new.items()) for old, new in zip(before[1:], after[1:])
        )
        return sum(nodes[-2:]) + sum(browser)

    def right_at(self, words):
        """Since when the sentence has these words; None if it does not have them."""
        at = None
        for time_s, sentence in self.browser.execute_script("return sentences"):
            right = all(word in sentence for word in words)
            at = (at or time_s) if right else None
        return at

    def await_sentence(self, severity, *words, since=None):
        """The sentence must have these words within three seconds after `since`, an earlier now()."""
        since = since or self.now()
        before_look = since
        while True:
            # What the processes waited after the sentence was right must not be subtracted.
            waited, before_look = self.without_core(since, before_look), self.now()
            at = self.right_at(words)
            took = max(0, (at or before_look[0]) - since[0])
            said = f"after {took:.2f} s, without a core for {waited:.2f} s of them: {self.texts('#what')[0]}"
            self.assertLess(took - waited, RIGHT_WITHIN_S * TIME_FACTOR, said)
            if at is not None:
                break
            time.sleep(0.02)
        print(said, file=sys.stderr)
        self.assertEqual(self.browser.find_element(By.ID, "band").get_attribute("data-severity"), severity)


class Cache(PageTestCase):
    FLAGS = ("--maxmemory=32mb", "--sentinel_name=pages")

    def test_only_a_cache_has_the_charts_of_a_cache(self):
        node, value = self.cluster.wait_leader(), "x" * 20_000
        client = self.enterContext(node.connect())
        pages = random.Random(1)
        client.pipeline([("RPUSH", "jobs", value)] * 400 + [("GET", "page:0")])
        self.await_sentence("good", "All is well", since=self.open(self.cluster.followers()[0]))
        self.assertEqual(len(self.texts(".chart h2")), 4)

        def serve_pages():
            keys = [f"page:{int(5000 * pages.random() ** 3)}" for _ in range(50)]
            cached = client.pipeline([("GET", key) for key in keys])
            client.pipeline([("SET", key, value) for key, hit in zip(keys, cached) if not hit])
            return dict(zip(self.texts(".chart h2"), self.texts(".chart output")))

        self.assertEqual(client.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory-evict-only", "0/page:*"), "OK")
        until(lambda: re.fullmatch(r"[1-9]\d* s", serve_pages().get("Idle time of evicted keys", "")), 60, "keys are evicted", pause=0.1)
        shown = serve_pages()
        self.assertRegex(shown["Hit ratio"], r"^[1-8]\d %")
        self.assertRegex(shown["Evictions per second"], r"^[1-9]")
        self.assertRegex(shown["Protected share of maxmemory"], r"^2\d %")
        self.picture("cache")


class Page(PageTestCase):
    def test_it_shows_what_is_wrong_while_nodes_fail_and_come_back(self):
        leader = self.cluster.wait_leader(agreed=True)
        watched, other = self.cluster.followers()
        traffic = Traffic(self.cluster)
        self.addCleanup(traffic.stop)
        opened = self.open(watched)
        self.await_sentence(
            "good", "All is well", f"n{leader.id} is the leader", "3 of 3", "One node can be stopped safely", since=opened
        )
        if self.FOR_DOCS:
            self.fill_charts_under_load()
        else:
            self.await_history(6)
        self.picture("well")
        self.picture("well-dark", scheme="dark")
        self.picture("well-phone", PHONE)

        killed = self.now()
        leader.kill()
        self.await_sentence(
            "warning",
            f"n{leader.id} has not responded",
            "2 of 3 nodes are reachable",
            "Do not stop another node",
            since=killed,
        )
        self.assertIn("unresponsive for", self.texts("#members tr")[0])
        # A slow sync may be a newer event.
        elections = [text for text in self.texts("#events li") if "is the leader in term" in text]
        self.assertNotRegex(elections[0], rf"n{leader.id}\b.* is the leader in term")
        self.picture("one-missing")
        self.picture("one-missing-phone-dark", PHONE, "dark")

        # The connections of a paused node stay open, so only its silence shows the failure.
        paused = self.now()
        other.pause()
        self.await_sentence("error", "No quorum", "cannot serve reads or writes", since=paused)
        self.picture("no-quorum")
        self.picture("no-quorum-phone", PHONE)

        leader.start()
        other.resume()
        self.cluster.wait_all()
        self.await_sentence("good", "All is well", "3 of 3")
        self.assert_nothing_else_was_asked(watched)

    def await_history(self, seconds):
        script = "return status.time_ms / 1000 - samples[0]?.second >= arguments[0]"
        until(lambda: self.browser.execute_script(script, seconds), seconds + 30, "the charts fill", pause=0.5)

    def fill_charts_under_load(self):
        """Returns shortly before the charts are full, and would change from two minutes to five."""
        load = ["--clients=24", "--rate=4000", "--keyspace=100000", "--value_size=400", "--read_share=0.5", "--duration_s=600"]
        bench = subprocess.Popen(
            [CLI, "bench", "--nodes", self.cluster.node_list, *load], stdout=subprocess.DEVNULL, preexec_fn=die_with_parent
        )
        self.addCleanup(bench.wait)
        self.addCleanup(bench.kill)
        backup = self.cluster.run_cli("backup", "--to", os.path.join(self.cluster.home, "archive"))
        self.assertEqual(backup.returncode, 0, backup)
        self.await_history(110)
        rules = self.browser.execute_script("return status.findings.map((finding) => finding.rule)")
        self.assertEqual(rules[0], "well")
        self.assertNotIn("disk-slow", rules, "this is no picture of a healthy cluster")

    def assert_nothing_else_was_asked(self, node):
        asked = [json.loads(entry["message"])["message"] for entry in self.browser.get_log("performance")]
        urls = [entry["params"]["request"]["url"] for entry in asked if entry["method"] == "Network.requestWillBeSent"]
        self.assertTrue(urls)
        self.assertEqual([url for url in urls if not url.startswith(f"http://{HOST}:{node.http_port}/")], [])
        self.assertEqual(self.browser.get_log("browser"), [])

    def test_all_charts_show_the_moment_under_the_pointer(self):
        self.await_sentence("good", "All is well", since=self.open(self.cluster.nodes[0]))
        chart = self.browser.find_element(By.CSS_SELECTOR, ".chart svg")
        webdriver.ActionChains(self.browser).move_to_element(chart).perform()
        moments = self.texts(".chart .moment")
        self.assertEqual(len(moments), 4)
        self.assertEqual(len(set(moments)), 1)

    def test_it_shows_the_name_the_keys_and_the_memory_limit(self):
        node = self.cluster.wait_leader()
        self.assertEqual(node.call("SET", "counted", "x"), "OK")
        self.await_sentence("good", "All is well", since=self.open(node))
        until(lambda: self.texts("td.keys") == [str(node.call("DBSIZE"))] * 3, 10, "each node shows its keys")
        self.assertEqual(self.texts("td.memory small"), [" of 256 MiB"] * 3)
        self.assertEqual(self.texts("#cluster"), ["cluster orders"])

    def test_after_two_quick_changes_the_charts_name_the_later_leader(self):
        self.await_sentence("good", "All is well", since=self.open(self.cluster.nodes[0]))
        names = self.browser.execute_script(
            """
            const history = [2, 2, 3, 0, 1, 1].map((leader, i) => ({leader, second: 300 + i}));
            return changes(history, (second) => second, 600).map((part) => part.textContent).filter(Boolean);
            """
        )
        self.assertEqual(names, ["n1 elected"])

    def test_older_events_are_shown_on_request(self):
        self.await_sentence("good", "All is well", since=self.open(self.cluster.nodes[0]))
        rows = self.browser.execute_script(
            """
            events = Array(20).fill({time_us: 0, severity: "note", kind: "members", text: "n4 replaced n3."});
            showEvents();
            const before = $("events").children.length;
            $("older").click();
            return [before, $("events").children.length, $("older").hidden];
            """
        )
        self.assertEqual(rows, [8, 20, True])

    def test_long_names_have_room(self):
        self.await_sentence("good", "All is well", since=self.open(self.cluster.nodes[0]))
        for size in (WIDE, PHONE):
            self.look(size)
            width = self.browser.execute_script(
                """
                for (const member of status.members) member.address = arguments[0];
                Object.assign(status.members[1], {answers: false, silent_s: 5, error: `${arguments[0]}: no such name`});
                status.cluster_name = arguments[0];
                show(false);
                return document.documentElement.scrollWidth;
                """,
                LONG_NAME,
            )
            self.assertLessEqual(width, size["width"])

    def test_it_notices_that_its_node_is_gone(self):
        node = self.cluster.followers()[0]
        self.await_sentence("good", "All is well", since=self.open(node))
        for go, come_back in ((node.kill, node.start), (node.pause, node.resume)):
            gone = self.now()
            go()
            try:
                self.await_sentence("error", f"n{node.id} has not responded for", since=gone)
                self.assertEqual(len(self.texts("#advice a")), 2, "the pages of the others")
            finally:
                come_back()
            self.cluster.wait_all()
            self.await_sentence("good", "All is well")


class PageWithShards(PageTestCase):
    NODES = 1

    def test_it_lists_the_shards_only_if_there_are_several(self):
        self.await_sentence("good", "All is well", since=self.open(self.cluster.nodes[0]))
        self.assertNotIn("shard", self.browser.find_element(By.TAG_NAME, "body").text.lower())
        with ShardedCluster(3, flags=self.FLAGS) as sharded:
            self.open(sharded.shards[2].followers()[0])
            until(lambda: len(self.texts("#shards li")) == 3, 10, "all shards are listed")
            self.assertEqual(self.texts("#cluster"), ["cluster orders, shard 2"])
            self.assertEqual(self.texts("#shards .slots")[0], "5,461 slots 0-5460")
            for node in sharded.shards[3].nodes:
                node.kill()
            until(lambda: self.texts("#shards .silent .name") == ["shard 3"], 30, "the silent shard is marked")
            self.assertIn("Shard 3 has not responded", self.texts("#what")[0])
            self.picture("shards")
            self.picture("shards-phone", PHONE, "dark")
            self.browser.execute_script("document.querySelector('#shards a').click()")
            until(lambda: self.texts("#cluster") == ["cluster orders, shard 1"], 10, "the link leads to shard 1")


class PageWithPassword(PageTestCase):
    PASSWORD = "old"

    def test_the_address_may_have_the_password_until_it_changes(self):
        node = self.cluster.nodes[0]
        self.await_sentence("good", "All is well", since=self.open(node, "default:old@"))
        self.addCleanup(self.change_password, node, "old")
        self.change_password(node, "new")
        self.await_sentence("error", f"n{node.id} denied access to this page")

    def change_password(self, node, password):
        self.cluster.write_passwords(password)
        node.process.send_signal(signal.SIGHUP)
