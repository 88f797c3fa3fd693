"""TLS with clients: real clients, bad certificates, new files, and the switch from plain text to TLS."""

import contextlib
import os
import pathlib
import selectors
import shutil
import socket
import ssl
import subprocess
import tempfile
import time
import unittest
import urllib.error
import urllib.request

import pytest
import redis

from tests.harness.certificates import Authority, Pair, openssl
from tests.harness.cluster import BUILD_DIR, CLI, HOST, ONE_LEADER, SCRIPTS, SERVER, TIME_FACTOR, Cluster, ClusterTestCase, patience, until
from tests.harness.ports import free_port_base
from tests.harness.wire import Connection, encode


def setUpModule():
    global HOME, CA, NODE, CLIENT
    HOME = tempfile.mkdtemp(prefix="raftkv-tls-")
    CA = Authority(HOME)
    NODE, CLIENT = CA.issue("node"), CA.issue("client")


def tearDownModule():
    shutil.rmtree(HOME)


def run(*args, **more):
    done = subprocess.run(args, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=patience(60), **more)
    return done.returncode, done.stdout


def get(node, path, context=None):
    url = f"{'https' if context else 'http'}://{HOST}:{node.http_port}{path}"
    try:
        with urllib.request.urlopen(url, timeout=patience(10), context=context) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def metric(node, name):
    lines = get(node, "/metrics", node.cluster.tls)[1].splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(f"raftkv_{name} "))


def cli(node, *args):
    return run(CLI, *args, "--nodes", f"{HOST}:{node.port}")


def shown_name(node):
    with node.connect() as connection:
        return connection.socket.getpeercert()["subject"][0][0][1]


class Required(ClusterTestCase):
    NODES = 3
    SENTINEL = True

    @classmethod
    def setUpClass(cls):
        cls.FLAGS = CA.server_flags(NODE)
        cls.TLS = CA.context(CLIENT)
        super().setUpClass()

    def single(self, node):
        return Connection((HOST, node.single_port), patience(20), self.TLS)

    def test_a_held_back_pipeline_goes_on_although_the_socket_is_silent(self):
        for node in (self.cluster.wait_leader(), self.cluster.followers()[0]):
            with self.single(node) as connection:
                # Each WAIT holds the pipeline back until its INCR is committed, and the server stops reading
                # meanwhile. The PINGs fill a second TLS record.
                connection.send_raw((encode("INCR", node.id) + encode("WAIT", 0, 0)) * 20 + b"PING\r\n" * 4000)
                self.assertEqual([connection.read() for _ in range(40)][::2], [*range(1, 21)])
                self.assertEqual([connection.read() for _ in range(4000)], ["PONG"] * 4000)

    def test_the_sentinel_port_requires_tls_too(self):
        address = self.cluster.nodes[0].sentinel_address
        with Connection(address, tls=self.TLS) as secure, Connection(address) as plain:
            self.assertEqual(secure.call("ROLE")[0], b"sentinel")
            self.assertIn("requires TLS", plain.call("ROLE"))

    def test_a_certificate_names_the_user_also_through_the_proxy(self):
        leader, follower = self.cluster.wait_leader(), self.cluster.followers()[0]
        self.assertEqual(leader.call("ACL", "SETUSER", "app", "on", "+acl|whoami"), "OK")
        named = CA.context(CA.issue("app"))
        for setting, user in (("CN", b"app"), ("off", b"default")):
            self.assertEqual(leader.call("CONFIG", "SET", "tls-auth-clients-user", setting), "OK")
            for port in (leader.port, leader.single_port, follower.single_port):
                with Connection((HOST, port), patience(20), named) as connection:
                    self.assertEqual(connection.call("ACL", "WHOAMI"), user)
            self.assertEqual(leader.call("ACL", "WHOAMI"), b"default")

    def test_a_failed_login_does_not_act_as_the_user_of_the_certificate(self):
        leader = self.cluster.wait_leader()
        files = ["--cacert", CA.cert, "--cert", CLIENT.cert, "--tls_key", CLIENT.key]
        self.assertIn("WRONGPASS", cli(leader, "put", "unauthorized", "1", "--tls", *files, "--user", "nobody")[1])
        self.assertIsNone(leader.call("GET", "unauthorized"))

    def test_large_values_pass_through_the_proxy(self):
        value = os.urandom(6 << 20)
        with self.single(self.cluster.followers()[0]) as connection:
            self.assertEqual(connection.call("SET", "large", value), "OK")
            connection.send_raw(encode("GET", "large") * 3 + encode("DEL", "large"))
            self.assertTrue([connection.read() for _ in range(4)] == [value, value, value, 1])

    @pytest.mark.quick
    def test_redis_cli_redis_py_and_raftkv_cli_work_through_a_kill_of_the_leader(self):
        leader, follower = self.cluster.wait_leader(), self.cluster.followers()[0]
        files = {"ssl_ca_certs": CA.cert, "ssl_certfile": CLIENT.cert, "ssl_keyfile": CLIENT.key}
        single = redis.Redis.from_url(f"rediss://{HOST}:{follower.single_port}", **files)
        self.addCleanup(single.close)

        def counts(client):
            try:
                return client.incr("n")
            except redis.RedisError:  # the outcome is unknown
                return None

        def all_work():
            # A new one, because that of redis-py 4.3 does not survive the loss of any node.
            clustered = redis.RedisCluster.from_url(f"rediss://{HOST}:{follower.port}", **files)
            self.addCleanup(clustered.close)
            until(lambda: counts(clustered), 30, "the cluster client of redis-py")
            count = until(lambda: counts(single), 30, "redis-py at the standalone port")
            for port in (follower.port, follower.single_port):
                count += 1
                told = run("redis-cli", "-c", "-u", f"rediss://{HOST}:{port}", *CA.cli_flags(CLIENT)[1:], "INCR", "n")
                self.assertEqual(told[1].split()[-1], str(count), told)
            told = run(CLI, "get", "n", "--nodes", f"rediss://{HOST}:{follower.port}", *CA.cli_flags(CLIENT)[1:-2], "--tls_key", CLIENT.key)
            self.assertEqual(told, (0, f"{count}\n"))

        all_work()
        leader.kill()
        self.addCleanup(leader.start)
        self.cluster.wait_leader(agreed=True)
        all_work()

    def test_a_refused_client_and_the_node_both_say_why(self):
        node, other = self.cluster.nodes[0], Authority(HOME, "other")
        cases = (
            ([], "requires TLS", "the client is not using TLS"),
            (CA.cli_flags(), "requires a client certificate", "did not present a certificate"),
            (CA.cli_flags(CA.issue("old", days=-1)), "our certificate because it has expired", "certificate has expired"),
            (CA.cli_flags(other.issue("foreign")), "it does not trust the issuer", "unable to get local issuer"),
            (other.cli_flags(CLIENT), "the remote certificate: unable to get local issuer", "it does not trust the issuer"),
            ([*CA.cli_flags(CLIENT), "--sni", "elsewhere"], "hostname mismatch", "rejected our certificate\n"),
        )
        for flags, at_client, at_node in cases:
            with self.subTest(at_client):
                # The log takes one such line a second.
                def logged(flags=flags, at_client=at_client, at_node=at_node):
                    told = cli(node, "status", *flags)[1]
                    return at_client in told and at_node in node.log_tail(1).split(" (")[0].rstrip() + "\n"

                until(logged, 20, f"the client says {at_client}, and the log has {at_node}", pause=0.2)
        until(lambda: metric(node, "tls_handshake_failures_total") >= len(cases), 10, "the failures are counted")

    def test_a_write_with_a_refused_certificate_is_known_to_have_no_effect(self):
        code, text = cli(self.cluster.wait_leader(), "put", "k", "v", "--timeout_ms", "3000", *CA.cli_flags())
        self.assertEqual(code, 1, text)

    def test_http_demands_the_same_except_for_health_checks(self):
        node = self.cluster.nodes[0]
        for context, refusal in ((None, "requires TLS"), (CA.context(), "requires a client certificate")):
            self.assertEqual(get(node, "/livez", context), (200, "ok\n"))
            status, text = get(node, "/metrics", context)
            self.assertEqual(status, 403)
            self.assertIn(refusal, text)
        self.assertEqual(get(node, "/", self.TLS)[0], 200)

    def test_a_client_that_is_not_served_is_told_so_over_tls(self):
        node = self.cluster.nodes[0]
        with node.connect() as first:
            self.assertEqual(first.call("CONFIG", "SET", "maxclients", 1), "OK")
            with node.connect() as second:
                self.assertEqual(second.read(), "ERR max number of clients reached")
            self.assertEqual(first.call("CONFIG", "SET", "maxclients", 10000), "OK")

    def test_ssl_3_gets_an_alert(self):
        hello = b"\x01\x00\x00\x29\x03\x00" + bytes(32) + b"\x00\x00\x02\x00\x2f\x01\x00"
        with socket.create_connection(self.cluster.nodes[0].address, 20 * TIME_FACTOR) as old:
            old.sendall(b"\x16\x03\x00\x00\x2d" + hello)
            self.assertEqual(old.recv(1), b"\x15")

    def test_no_work_is_spent_on_a_client_that_has_given_up(self):
        incoming, outgoing, node = ssl.MemoryBIO(), ssl.MemoryBIO(), self.cluster.followers()[0]
        self.assertRaises(ssl.SSLWantReadError, self.TLS.wrap_bio(incoming, outgoing, server_hostname=HOST).do_handshake)
        with socket.socket() as client:
            client.settimeout(patience(20))
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)  # the hello and the end arrive in one packet
            client.connect(node.address)
            client.sendall(outgoing.read())
            client.shutdown(socket.SHUT_WR)
            self.assertEqual(client.recv(1), b"")

    def test_a_node_with_weaker_settings_is_no_way_around_those_of_the_leader(self):
        weak, anonymous = self.cluster.followers()[0], CA.context()
        self.addCleanup(weak.call, "CONFIG", "SET", "tls", "require", "tls-auth-clients", "yes")
        self.assertEqual(weak.call("CONFIG", "SET", "tls", "allow", "tls-auth-clients", "optional"), "OK")
        for context, reply in ((None, "DENIED the leader requires TLS"), (anonymous, "requires a client certificate"), (self.TLS, "PONG")):
            with Connection((HOST, weak.single_port), patience(20), context) as connection:
                self.assertIn(reply, connection.call("PING"))
        until(lambda: "setting tls differs" in cli(weak, "doctor", *CA.cli_flags(CLIENT))[1], 20, "a finding", pause=0.1)

    def test_tls_1_2_has_only_strong_ciphers(self):
        context = CA.context(CLIENT)
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        with Connection(self.cluster.nodes[0].address, tls=context) as connection:
            self.assertEqual(connection.call("PING"), "PONG")
        context.set_ciphers("ALL:!AESGCM:!CHACHA20")
        with self.assertRaisesRegex(ssl.SSLError, "HANDSHAKE_FAILURE"):
            Connection(self.cluster.nodes[0].address, tls=context)


class Files(unittest.TestCase):
    def test_new_files_are_used_and_bad_ones_change_nothing(self):
        # As Kubernetes mounts a secret: a link to a folder is swapped.
        link = os.path.join(HOME, "mounted")

        def mount(cert, key):
            folder = tempfile.mkdtemp(dir=HOME)
            shutil.copy(cert, folder + "/crt")
            shutil.copy(key, folder + "/key")
            os.symlink(folder, link + ".new")
            os.replace(link + ".new", link)

        def doctor():
            return cli(node, "doctor", *CA.cli_flags(CLIENT))[1]

        mount(*NODE)
        with Cluster(1, CA.server_flags(Pair(link + "/crt", link + "/key")), tls=CA.context(CLIENT)) as cluster:
            node = cluster.nodes[0]
            with node.connect() as earlier:
                short = CA.issue("short", days=3)
                for files, error in (
                    ((short.cert, NODE.key), "the private key does not match"),
                    (CA.issue("past", days=-1), "has expired"),
                    (CA.issue("elsewhere", hosts="IP:10.9.9.9,DNS:localhost"), f"is not valid for {HOST}"),
                ):
                    mount(*files)
                    until(lambda error=error: error in doctor(), 20, f"the doctor says {error}", pause=0.1)
                    until(lambda error=error: error in cli(node, "events", *CA.cli_flags(CLIENT))[1], 20, f"an event says {error}")
                    self.assertEqual(shown_name(node), "node")
                self.assertEqual(metric(node, "tls_reload_failed"), 1)
                mount(*short)
                until(lambda: "n1's certificate expires in" in doctor(), 20, "the doctor warns", pause=0.1)
                self.assertEqual(shown_name(node), "short")
                until(lambda: metric(node, "tls_reload_failed") == 0, 10, "the failure is over")
                left_s = metric(node, "tls_certificate_expiry_timestamp_seconds") - time.time()
                self.assertAlmostEqual(left_s, 3 * 86400, delta=3600)
                self.assertEqual(earlier.call("PING"), "PONG")

    def test_a_node_starts_with_an_expired_certificate_and_says_so(self):
        trusting = CA.context(CLIENT)
        trusting.check_hostname, trusting.verify_mode = False, ssl.CERT_NONE
        with Cluster(1, CA.server_flags(CA.issue("expired", days=-1)), tls=trusting) as cluster:
            node = cluster.nodes[0]
            self.assertIn("certificate has expired)\nEither the node's certificate", cli(node, "doctor", *CA.cli_flags(CLIENT))[1])
            until(lambda: "expired 24 h ago" in cli(node, "doctor", "--insecure", *CA.cli_flags(CLIENT))[1], 20, "a finding")

    def test_a_node_that_starts_with_the_certificate_of_another_host_says_so(self):
        with Cluster(1, CA.server_flags(CA.issue("stranger", hosts="DNS:*.example.net"), "allow")) as cluster:
            node = cluster.nodes[0]
            until(lambda: f"warning: n1's certificate is not valid for {HOST}" in cli(node, "doctor")[1], 20, "a finding")
            self.assertIn("mismatch)\nIssue a certificate that matches", cli(node, "doctor", *CA.cli_flags(CLIENT))[1])

    def test_the_first_expiry_of_all_authorities_in_use_is_watched(self):
        issuer, of_clients = Authority(HOME, "issuer", days=5), Authority(HOME, "of-clients", days=2)
        renewed = os.path.join(HOME, "renewed.crt")
        openssl("x509", "-in", issuer.cert, "-key", issuer.key, "-days", "50", "-out", renewed)
        with Cluster(1, issuer.server_flags(issuer.issue("node"), "allow")) as cluster:
            node = cluster.nodes[0]
            for number, (files, auth_clients, days, named) in enumerate(
                (
                    ([of_clients.cert, issuer.cert], "no", 5, "CN=issuer"),
                    ([of_clients.cert, issuer.cert], "optional", 2, "CN=of-clients"),
                    ([issuer.cert, renewed], "optional", 50, None),
                )
            ):
                bundle = pathlib.Path(HOME, f"bundle{number}.crt")
                bundle.write_text("".join(pathlib.Path(file).read_text() for file in files))
                self.assertEqual(node.call("CONFIG", "SET", "tls-ca-cert-file", str(bundle), "tls-auth-clients", auth_clients), "OK")
                words = f"CA certificate {named}, which n1 relies on, expires" if named else "All is well"
                until(lambda words=words: words in cli(node, "doctor")[1], 20, words, pause=0.1)
                left_s = metric(node, "tls_certificate_expiry_timestamp_seconds") - time.time()
                self.assertAlmostEqual(left_s, days * 86400, delta=3600)

    def test_a_node_does_not_start_without_usable_files(self):
        for flags, error in (
            (["--tls=require"], "requires --tls_cert_file"),
            (CA.server_flags(NODE)[:3], "--tls_auth_clients=no"),
            (CA.server_flags(Pair(NODE.cert, "/missing")), "--tls_key_file=/missing: could not read the file"),
            (CA.server_flags(Pair(NODE.key, NODE.key)), "no certificate in PEM format"),
            ([*CA.server_flags(NODE), "--tls_protocols=TLSv1.1"], "specify TLSv1.2, TLSv1.3 or both"),
        ):
            code, text = run(SERVER, f"--data_dir={HOME}/never", *flags)
            self.assertNotEqual(code, 0)
            self.assertIn(error, text)


class SwitchToTls(unittest.TestCase):
    def test_a_running_node_moves_from_plain_text_to_required_tls(self):
        with Cluster(1) as cluster, cluster.nodes[0].connect() as plain:
            node = cluster.nodes[0]
            files = ["tls-cert-file", NODE.cert, "tls-auth-clients", "no", "tls-key-file"]
            self.assertIn("the private key does not match", plain.call("CONFIG", "SET", "tls", "allow", *files, CLIENT.key))
            self.assertEqual(plain.call("CONFIG", "GET", "tls"), [b"tls", b"off"])
            self.assertEqual(plain.call("CONFIG", "SET", "tls", "allow", *files, NODE.key), "OK")
            self.assertEqual(node.call("INCR", "n"), 1)
            cluster.tls = CA.context()
            self.assertEqual(node.call("INCR", "n"), 2)
            until(lambda: metric(node, "tls_plain_clients") == 1, 10, "one client has plain text")
            self.assertEqual(plain.call("CONFIG", "SET", "tls", "require"), "OK")
            with Connection(node.address) as late:
                self.assertIn("requires TLS", late.call("INCR", "n"))
            self.assertEqual(plain.call("INCR", "n"), 3)
            plain.close()
            until(lambda: metric(node, "tls_plain_clients") == 0, 10, "no client has plain text")


@pytest.mark.timing
class ManyHandshakes(unittest.TestCase):
    CLIENTS = 200  # more than a port accepts in a turn, or the proxy passes on at a time

    def test_many_tls_clients_come_at_once_and_the_leader_stays(self):
        context = CA.context()
        flags = [*CA.server_flags(NODE), "--tls_auth_clients=no", *ONE_LEADER]
        with Cluster(3, flags, single=True, tls=context) as cluster, selectors.DefaultSelector() as waiting:
            leader = cluster.wait_leader()
            term = leader.raft()["raft_term"]
            ports = [leader.single_port, cluster.followers()[0].single_port]
            for i in range(self.CLIENTS):
                plain = socket.create_connection((HOST, ports[i % len(ports)]))
                plain.setblocking(False)
                client = context.wrap_socket(plain, server_hostname=HOST, do_handshake_on_connect=False)
                self.addCleanup(client.close)
                waiting.register(client, selectors.EVENT_WRITE, "handshake")

            def all_served():
                for key, _ in waiting.select(0.1):
                    try:
                        if key.data == "handshake":
                            key.fileobj.do_handshake()
                            key.fileobj.send(encode("INCR", "n"))
                            waiting.modify(key.fileobj, selectors.EVENT_READ, "reply")
                        else:
                            self.assertEqual(key.fileobj.recv(100)[:1], b":")
                            waiting.unregister(key.fileobj)
                    except ssl.SSLWantReadError:
                        waiting.modify(key.fileobj, selectors.EVENT_READ, key.data)
                return not waiting.get_map()

            until(all_served, 60, "each client has its reply", pause=0)
            self.assertEqual(int(leader.call("GET", "n")), self.CLIENTS)
            self.assertEqual([node.raft()["raft_term"] for node in cluster.nodes], [term] * 3)


class Strangers(unittest.TestCase):
    @pytest.mark.timing
    def test_unfinished_handshakes_take_little_memory_and_keep_no_client_out(self):
        hello = ssl.MemoryBIO()
        with self.assertRaises(ssl.SSLWantReadError):
            CA.context().wrap_bio(ssl.MemoryBIO(), hello, server_hostname=HOST).do_handshake()
        announces_128_kib = b"\x16\x03\x01\x00\x04\x01" + (131396).to_bytes(3, "big")
        with Cluster(1, [*CA.server_flags(NODE), "--tls_auth_clients=no"], tls=CA.context()) as cluster:
            node = cluster.nodes[0]

            def allocated():
                """Resident memory would also count the freed pages of closed handshakes, until the allocator returns them."""
                return int(node.info("memory")["allocator_allocated"])

            before = allocated()
            for earlier, first_bytes in ((0, announces_128_kib), (800, hello.read())):
                with contextlib.ExitStack() as strangers:
                    for _ in range(800):
                        strangers.enter_context(socket.create_connection(node.address)).sendall(first_bytes)
                    self.assertEqual(node.call("PING", timeout=60), "PONG")
                    until(lambda: metric(node, "tls_handshake_failures_total") > earlier + 500, 5, "most of them are closed")
                    if "jemalloc" in pathlib.Path(f"/proc/{node.process.pid}/maps").read_text():  # no sanitizer
                        self.assertLess(allocated() - before, 40 << 20)

    def test_a_hello_after_a_retry_request_has_the_same_size_limit(self):
        def vector(size_bytes, body):
            return len(body).to_bytes(size_bytes, "big") + body

        def hello(key_shares, ciphers, record_bytes=16384):
            """Offers TLS 1.3, X25519, and signatures by RSA-PSS and ECDSA."""
            bodies = {43: vector(1, b"\3\4"), 10: vector(2, b"\0\x1d"), 13: vector(2, b"\x08\4\4\3"), 51: vector(2, key_shares)}
            extensions = b"".join(kind.to_bytes(2, "big") + vector(2, body) for kind, body in bodies.items())
            body = b"\3\3" + bytes(32) + vector(1, b"") + vector(2, b"\x13\1" * ciphers) + b"\1\0" + vector(2, extensions)
            message = b"\1" + vector(3, body)
            return b"".join(b"\x16\3\3" + vector(2, message[i : i + record_bytes]) for i in range(0, len(message), record_bytes))

        def is_answered(second_hello):
            with socket.create_connection(node.address, timeout=patience(20)) as client:
                client.sendall(hello(b"", 1))
                self.assertEqual(client.recv(4096)[:1], b"\x16")
                with contextlib.suppress(ConnectionError):
                    client.sendall(second_hello)
                    return client.recv(1) == b"\x16"
                return False

        share = b"\0\x1d" + vector(2, b"\x09" + bytes(31))
        with Cluster(1, [*CA.server_flags(NODE), "--tls_auth_clients=no"], tls=CA.context()) as cluster:
            node = cluster.nodes[0]
            self.assertTrue(is_answered(hello(share, 1)))
            self.assertTrue(is_answered(hello(share, 1, record_bytes=1)))
            self.assertFalse(is_answered(hello(share, 30_000)))


class Capture(unittest.TestCase):
    WORDS = ("a-secret-key", "a-secret-value", "a-secret-password")

    def sent_words(self, flags, context):
        """Which words the nodes write to TCP sockets: to peers, in a snapshot, through the proxy and to clients."""
        key, value, password = self.WORDS
        cluster = Cluster(3, [*flags, "--snapshot_log_bytes=65536", "--log_tail_bytes=0"], password=password, single=True, tls=context)
        for node in cluster.nodes:
            trace = ["strace", "-D", "-f", "--seccomp-bpf", "-yy", "-s9999", "-etrace=write,writev,sendto,sendmsg", "-A"]
            node.arguments = lambda all=(*trace, f"-o{node.home}/trace", *node.arguments()): all
        with cluster:
            late, proxy = cluster.followers()
            late.kill()
            with Connection((HOST, proxy.single_port), tls=context) as client:
                self.assertEqual(client.call("AUTH", password), "OK")
                self.assertEqual(client.call("ACL", "SETUSER", "app", ">" + password), "OK")
                self.assertEqual(client.call("SET", key, value), "OK")
                self.assertEqual(client.call("GET", key), value.encode())
            written = int(cluster.wait_leader().raft()["raft_applied_index"])

            def compacted(node):
                cluster.call("SET", "filler", "x" * 200_000)  # a leader keeps some log for a follower that may return
                node.call("SAVE")
                return int(node.raft()["raft_first_index"]) > written

            for node in set(cluster.nodes) - {late}:
                until(lambda node=node: compacted(node), 30, f"{node} has the key only in its snapshot", pause=0.1)
            cluster.wait_caught_up(late.start())
            until(lambda: "snapshot connection" in late.log_tail(), 20, "a snapshot was sent")
            sent = ""
            for node in cluster.nodes:
                with open(f"{node.home}/trace") as file:
                    sent += "".join(line for line in file if "<TCP:" in line)
        return [word for word in self.WORDS if word in sent]

    @pytest.mark.quick
    def test_no_key_value_or_password_crosses_the_network(self):
        if run("strace", "-o/dev/null", "true")[0] != 0:
            self.skipTest("this user may not trace processes")
        self.assertEqual(self.sent_words(["--peer_tls=off"], None), list(self.WORDS))
        self.assertEqual(self.sent_words(CA.server_flags(NODE), CA.context(CLIENT)), [])


class StartScript(unittest.TestCase):
    def test_start_cluster_makes_certificates_and_prints_a_line_that_works(self):
        home, port = os.path.join(HOME, "run"), free_port_base(1)
        more = {"env": {**os.environ, "RAFTKV_BUILD_DIR": BUILD_DIR}}
        self.addCleanup(run, f"{SCRIPTS}/stop_cluster.sh", "--dir", home, **more)
        code, text = run(f"{SCRIPTS}/start_cluster.sh", "--tls", "--nodes=1", f"--port={port}", "--standalone=0", f"--dir={home}", **more)
        self.assertEqual(code, 0, text)
        line = next(line for line in text.splitlines() if line.startswith("Connect with ")).removeprefix("Connect with ")
        self.assertIn("--tls", line)
        self.assertEqual(run(*line.split(), "SET", "k", "v"), (0, "OK\n"))
        code, text = run(f"{SCRIPTS}/demo.sh", "--dir", home, **more)
        self.assertEqual(code, 0, text)
