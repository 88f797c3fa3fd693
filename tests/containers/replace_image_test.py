"""The image in the place of redis and valkey/valkey, with Podman. scripts/dev/containers.sh builds it and runs this."""

import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.harness.beside_redis import start_redis
from tests.harness.cluster import HOST, TIME_FACTOR, die_with_parent, until
from tests.harness.node_clients import install_node_packages
from tests.harness.wire import Connection

IMAGE, ORDINARY_IMAGE = "localhost/raftkv:redis", "localhost/raftkv:latest"
NAME = "raftkv-replaces-redis"
PING = {"test": ["CMD", "redis-cli", "ping"]}
# How the Compose files of these projects run Redis. A service without a health check gets the image's.
PROJECTS = {
    "Immich": {"healthcheck": {"test": "redis-cli ping || exit 1"}},
    "Mastodon": {"healthcheck": PING},
    "Paperless-ngx": {},
    "Laravel Sail": {"healthcheck": {**PING, "retries": 3, "timeout": "5s"}},
    "Langfuse": {"command": "--requirepass secret", "healthcheck": PING},
    "Twenty": {"command": ["--maxmemory-policy", "noeviction"]},
    "NetBox": {"command": "redis-server --appendonly yes"},
    "Chatwoot": {"command": ["sh", "-c", 'redis-server --requirepass "secret"']},
    "Dify": {
        "command": "redis-server --requirepass secret",
        "healthcheck": {"test": ["CMD-SHELL", "redis-cli -a secret ping | grep -q PONG"]},
    },
    "SearXNG": {"command": 'redis-server --save "" --appendonly no', "cap_drop": ["ALL"], "cap_add": ["SETGID", "SETUID", "DAC_OVERRIDE"]},
}


def run(*words, check=True, **options):
    done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120 * TIME_FACTOR, **options)
    assert done.returncode == 0 or not check, done.stdout
    return done


def remove_container():
    run("podman", "rm", "--force", "--time=0", "--volumes", "--ignore", NAME)


class ReplaceImage(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.addCleanup(run, "podman", "network", "rm", f"{NAME}_default", check=False)
        self.addCleanup(remove_container)
        with Connection((HOST, start_redis(self, ["--dir", str(self.home)]))) as redis:
            self.assertEqual([redis.call("SET", "jobs", 1), redis.call("SAVE")], ["OK", "OK"])

    def volume_of_redis(self, owner):
        volume = Path(tempfile.mkdtemp(dir=self.home))
        volume.chmod(0o755)
        os.chown(volume, owner, owner)
        run("install", "-m", "600", "-o", str(owner), self.home / "dump.rdb", volume)
        return f"{volume}:/data"

    def check_service(self, service, owner=999, user=999, port=6379):
        """`owner`: of a volume with one key, or None for a new volume. `user`: who must run the server."""
        remove_container()
        volumes = [] if owner is None else [self.volume_of_redis(owner)]
        service = {"image": IMAGE, "container_name": NAME, "volumes": volumes, **service}
        (self.home / "compose.yml").write_text(json.dumps({"services": {"redis": service}}))
        started = run("podman-compose", "-p", NAME, "-f", self.home / "compose.yml", "up", "-d")

        def is_healthy():
            running = run("podman", "inspect", "--format={{.State.Running}}", NAME, check=False).stdout.strip() == "true"
            log = run("podman", "logs", NAME, check=False).stdout
            self.assertTrue(running, started.stdout + log)
            return "Ready to accept connections" in log and run("podman", "healthcheck", "run", NAME, check=False).returncode == 0

        until(is_healthy, 30, "the service is healthy", pause=0.5)
        host = run("podman", "inspect", "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", NAME).stdout.strip()
        with Connection((host, port)) as client:
            if "secret" in str(service):
                self.assertEqual(client.call("AUTH", "secret"), "OK")
            self.assertEqual(client.call("INCR", "jobs"), 1 + len(volumes))
            pid = client.call("INFO", "server").decode().split("process_id:")[1].split()[0]
        self.assertRegex(run("podman", "exec", NAME, "cat", f"/proc/{pid}/status").stdout, rf"(?s)Uid:(\t{user}){{4}}\n.*CapEff:\t0+\n")

    def test_the_services_of_public_projects_keep_their_data(self):
        for project, service in PROJECTS.items():
            with self.subTest(project):
                self.check_service(service)

    def test_the_names_of_valkey(self):
        self.check_service({
            "command": ["sh", "-c", "valkey-server --save 30 1"],
            "environment": {"VALKEY_EXTRA_FLAGS": "--requirepass secret"},
            "healthcheck": {"test": "valkey-cli --pass secret ping | grep PONG"},
        })

    def test_the_health_check_follows_the_port(self):
        self.check_service({"command": "--port 6380", "read_only": True}, port=6380)

    def test_the_server_never_runs_as_root(self):
        self.check_service({}, owner=0)
        self.check_service({}, owner=None)
        self.check_service({"user": "redis"})
        self.check_service({"user": "1234"}, owner=1234, user=1234)
        self.check_service({"image": ORDINARY_IMAGE}, owner=None, user=10001)
        self.check_service({"image": ORDINARY_IMAGE, "user": "1234"}, owner=None, user=1234)

    def test_the_ordinary_tag_refuses_a_volume_of_redis_with_advice(self):
        done = run("podman", "run", "--name", NAME, "--volume", self.volume_of_redis(999), ORDINARY_IMAGE, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("tag 'redis'", done.stdout)

    def test_testcontainers_for_node(self):
        folder = install_node_packages(Path(__file__).with_name("node"), "testcontainers")
        socket = self.home / "podman.sock"
        engine = subprocess.Popen(["podman", "system", "service", "--time=0", f"unix://{socket}"], preexec_fn=die_with_parent)
        self.addCleanup(engine.wait)
        self.addCleanup(engine.terminate)
        until(socket.exists, 30, "Podman serves Docker's API")
        # Ryuk, which removes forgotten containers, would need a registry.
        environment = {**os.environ, "DOCKER_HOST": f"unix://{socket}", "TESTCONTAINERS_RYUK_DISABLED": "true"}
        run("node", "start.js", IMAGE, cwd=folder, env=environment)


if __name__ == "__main__":
    unittest.main(verbosity=2)
