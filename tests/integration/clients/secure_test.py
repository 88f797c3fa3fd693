"""A cluster that requires TLS and users, as a security review sees it: unmodified clients, and sslscan."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest

import redis

from tests.harness.certificates import Authority
from tests.harness.cluster import CLI, HOST, Cluster, patience, until
from tests.harness.node_clients import install_node_clients


def output_of(*command, **more):
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    return subprocess.run(command, timeout=patience(120), **pipes, **more).stdout


def counts(client):
    try:
        return client.incr("app:n")
    except redis.RedisError:  # the outcome is unknown
        return None


class Secure(unittest.TestCase):
    def start(self, nodes):
        self.authority = Authority(self.enterContext(tempfile.TemporaryDirectory()))
        flags = [*self.authority.server_flags(self.authority.issue("node")), "--tls_auth_clients=no"]
        cluster = Cluster(nodes, flags, password="first", single=True, tls=self.authority.context())
        return self.enterContext(cluster)

    def test_unmodified_clients_log_in_by_a_url_through_a_kill_of_the_leader(self):
        home = install_node_clients()
        cluster = self.start(3)
        self.assertEqual(cluster.call("ACL", "SETUSER", "app", "on", ">sesame", "~app:*", "+@all", "-@dangerous", "+info"), "OK")
        leader, follower, cacert = cluster.wait_leader(), cluster.followers()[0], self.authority.cert
        urls = [f"rediss://app:sesame@{HOST}:{port}" for port in (follower.port, follower.single_port)]
        single = self.enterContext(redis.Redis.from_url(urls[1], ssl_ca_certs=cacert))
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        node = self.enterContext(subprocess.Popen(["node", "secure.js", *urls], cwd=home, env={**os.environ, "NODE_EXTRA_CA_CERTS": cacert}, **pipes))
        self.addCleanup(node.kill)

        def all_work():
            # A new one, because that of redis-py 4.3 does not survive the loss of any node.
            with redis.RedisCluster.from_url(urls[0], ssl_ca_certs=cacert) as clustered:
                until(lambda: counts(clustered), 30, "the cluster client of redis-py")
            print(file=node.stdin, flush=True)
            self.assertEqual(node.stdout.readline(), "done\n")
            count = until(lambda: counts(single), 30, "redis-py at the standalone port")
            for url in urls:
                count += 1
                for command in (["redis-cli", "-c", "-u", url, "--cacert", cacert, "INCR"], [CLI, "get", "--nodes", url, "--cacert", cacert]):
                    self.assertEqual(output_of(*command, "app:n").split()[-1], str(count), command)
            self.assertIn("NOPERM", output_of("redis-cli", "-u", urls[1], "--cacert", cacert, "GET", "other"))

        all_work()
        leader.kill()
        cluster.wait_leader(agreed=True)
        all_work()

    @unittest.skipUnless(shutil.which("sslscan"), "sslscan is not installed")
    def test_sslscan_finds_nothing_weak(self):
        node = self.start(1).nodes[0]
        for port in (node.port, node.single_port, node.http_port):
            # It would die of SIGPIPE, without any output, if it wrote to a connection that was refused.
            report = output_of("sslscan", "--no-colour", f"{HOST}:{port}", restore_signals=False)
            self.assertEqual(re.findall(r"^(\S+) +enabled", report, re.MULTILINE), ["TLSv1.2", "TLSv1.3"], report)
            ciphers = re.findall(r"^(?:Preferred|Accepted) +\S+ +\d+ bits +(\S+)", report, re.MULTILINE)
            self.assertTrue(ciphers and all(re.match(r"(TLS_|ECDHE-).*(GCM|CHACHA20)", name) for name in ciphers), report)
            self.assertNotRegex(report, r"(?<!not) vulnerable|Compression enabled|Insecure")
