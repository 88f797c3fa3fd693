"""An operator's random actions, applied to two directories. One always runs a stock server. In the other, the operator switches
between that server and raftkv-server, which must match it, retain more writes, or refuse with advice that works."""

import os
import random
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import pytest

from tests.harness.beside_redis import debian_redis, newer_server
from tests.harness.cluster import HOST, SERVER, die_with_parent, patience, until
from tests.harness.external_replica import info
from tests.harness.wire import Connection, ConnectionLost

pytestmark = pytest.mark.own_network

USERS = "alice", "bob"


class Server:
    """One instance in one of the two directories."""

    def __init__(self, home, name, port, program):
        self.home, self.name, self.port, self.program = home, name, port, program
        self.dump, self.acl, self.log = (home / f"{name}.{suffix}" for suffix in ("rdb", "acl", "log"))
        self.aof = "appendonly.aof" if name == "dump" else f"{name}.aof"
        self.process = None

    def call(self, *words):
        with Connection((HOST, self.port)) as client:
            return client.call(*words)

    def serves(self):
        try:
            return self.call("EXISTS", "none") == 0
        except (OSError, ConnectionLost):
            return False

    def try_start(self, settings, program):
        settings = {"port": self.port, "dir": self.home, "dbfilename": self.dump.name, "appendfilename": self.aof, "aclfile": self.acl, **settings}
        conf = self.home / f"{self.name}.conf"
        conf.write_text(f"bind {HOST}\nappendfsync always\n" + "".join(f"{name} {value}\n" for name, value in settings.items()))
        with self.log.open("w") as log:
            self.process = subprocess.Popen(["redis-server", conf], executable=program, stdout=log, stderr=log, preexec_fn=die_with_parent)
        until(lambda: self.process.poll() is not None or self.serves(), 60, "the server serves or exits")
        return self.process.poll() is None

    def start(self, settings):
        """Returns whether it had to follow advice."""
        if self.try_start(settings, self.program):
            return False
        if "Start raftkv-server and stop it cleanly" in self.log.read_text():
            assert self.try_start(settings, SERVER), self.log.read_text()
            self.stop("SIGTERM")
        else:
            advice = re.search("To import the file.*? run '(.*?)'", self.log.read_text())
            assert advice, f"a refusal without advice: {self.log.read_text()}"
            subprocess.run(advice[1], shell=True, check=True)
        assert self.try_start(settings, self.program), self.log.read_text()
        return True

    def stop(self, how):
        if how == "crash":
            self.process.kill()
        elif how == "SIGTERM":
            self.process.terminate()
        else:
            with pytest.raises(ConnectionLost):
                self.call(*how.split())
        assert self.process.wait(patience(60)) == 0 or how == "crash", self.log.read_text()

    def wait_until_saved(self):
        fields = "rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled"
        until(lambda: {info(self, "persistence")[field] for field in fields} == {"0"}, 60, "the save has finished")

    def writes(self):
        """Each write is a unique element of a list, so a command that was replayed twice shows, too."""
        found = [element.decode() for key in self.call("KEYS", "*") for element in self.call("LRANGE", key, 0, -1)]
        assert len(found) == len(set(found)), f"repeated writes: {found}"
        assert all(write.startswith(self.name) for write in found), f"another instance's data: {found}"
        return set(found)

    def logins(self):
        return {user for user in USERS if self.call("AUTH", user, "secret") == "OK"}


class Instance:
    """Applies each action to the servers of both directories."""

    def __init__(self, home, name, port, stock, r):
        self.home, self.stock, self.r = home, stock, r
        self.servers = self.reference, self.trial = Server(home / "reference", name, port, stock), Server(home / "trial", name, port + 1, stock)
        self.settings = {"appendonly": r.choice(["yes", "no"]), "aof-use-rdb-preamble": r.choice(["yes", "no"])}
        self.backups = []
        self.count = 0

    def begin(self):
        self.edit_save_points()
        self.edit_acl_file()
        self.trial.program = self.r.choice([self.stock, self.stock, SERVER])
        self.start()
        self.write()
        self.back_up()

    def call(self, *words):
        for server in self.servers:
            assert server.call(*words)

    def start(self):
        return [server.start(self.settings) for server in self.servers][-1]

    def stop(self):
        how = self.r.choice(["SIGTERM", "SIGTERM", "SHUTDOWN", "SHUTDOWN SAVE", "SHUTDOWN NOSAVE", "crash", "crash"])
        print("  ", how, self.settings)
        for server in self.servers:
            server.stop(how)

    def check(self):
        assert self.reference.writes() <= self.trial.writes(), "writes were lost"
        assert self.reference.logins() == self.trial.logins(), "the users differ"

    def write(self):
        self.count += 1
        self.call("RPUSH", self.r.randrange(3), f"{self.trial.name}-{self.count}")

    def back_up(self):
        self.call(self.r.choice(["SAVE", "BGSAVE"]))
        for server in self.servers:
            server.wait_until_saved()
        assert self.trial.dump.exists(), "there is no dump"
        copy, writes = self.trial.dump.read_bytes(), self.trial.writes()
        reader = Server(self.home, self.trial.name, 6300, self.stock)
        reader.acl.touch()
        reader.dump.write_bytes(copy)
        reader.start({})
        try:
            assert reader.writes() == writes, "the backup is outdated"
        finally:
            reader.stop("crash")
        self.backups.append((copy, writes))

    def restore(self):
        copy, writes = self.r.choice(self.backups)
        self.stop()
        self.settings["appendonly"] = "no"
        for server in self.servers:
            server.dump.write_bytes(copy)
        self.start()
        assert self.trial.writes() == writes, "the restore was ignored"

    def restart(self):
        before = self.trial.writes()
        self.stop()
        assert not self.start(), "a plain restart was refused"
        assert self.trial.program != SERVER or self.trial.writes() == before, "a restart changed the data"

    def change_the_word(self):
        self.stop()
        self.trial.program = self.stock if self.trial.program == SERVER else SERVER
        self.start()

    def edit_save_points(self):
        self.settings["save"] = self.r.choice(["3600 1", "3600 1", '""'])

    def toggle_appendonly(self):
        self.settings["appendonly"] = "no" if self.settings["appendonly"] == "yes" else "yes"
        self.call("CONFIG", "SET", "appendonly", self.settings["appendonly"])
        for server in self.servers:
            server.wait_until_saved()

    def edit_acl_file(self):
        text = "".join(f"user {user} on >secret\n" for user in USERS if self.r.random() < 0.4)
        for server in self.servers:
            server.acl.write_text(text)

    def change_users(self):
        self.call("ACL", "SETUSER", self.r.choice(USERS), "on", ">secret")
        self.call("ACL", self.r.choice(["SAVE", "LOAD", "USERS"]))

    def grant_and_revoke(self):
        """The separate actions rarely occur in this order."""
        user = f"guest{self.count}"
        self.call("ACL", "SETUSER", user, "on", ">secret")
        self.call("ACL", "SAVE")
        self.edit_acl_file()
        self.restart()
        assert self.trial.call("AUTH", user, "secret") != "OK", "a revoked user can log in"


ACTIONS = {
    "change_the_word": 5, "restart": 2, "back_up": 2, "restore": 2, "edit_save_points": 1, "toggle_appendonly": 1, "edit_acl_file": 2,
    "change_users": 2, "grant_and_revoke": 2,
}


def run_scenario(stock, seed):
    r = random.Random(seed)
    home = Path(tempfile.mkdtemp())
    for name in "reference", "trial":
        (home / name).mkdir()
    names = r.choice([["dump"], ["shop"], ["dump", "blog"], ["shop", "blog"]])
    instances = [Instance(home, name, 6400 + 2 * number, stock, r) for number, name in enumerate(names)]
    try:
        for instance in instances:
            instance.begin()
        for action in r.choices(list(ACTIONS), list(ACTIONS.values()), k=12):
            instance = r.choice(instances)
            if r.random() < 0.7:
                instance.write()
            print(seed, instance.trial.name, os.path.basename(instance.trial.program), action)
            getattr(instance, action)()
            instance.check()
    finally:
        for instance in instances:
            for server in instance.servers:
                if server.process:
                    server.stop("crash")
        shutil.rmtree(home)


class Scenarios(unittest.TestCase):
    def run_seeds(self, stock, seeds):
        for seed in seeds:
            run_scenario(stock, seed)

    def test_a_few_scenarios_with_debians_redis(self):
        self.run_seeds(debian_redis(), range(6))

    @pytest.mark.long
    def test_debians_redis(self):
        self.run_seeds(debian_redis(), range(100))

    @pytest.mark.long
    @pytest.mark.usefixtures("newer_servers")
    def test_redis_8(self):
        self.run_seeds(newer_server("redis"), range(100, 200))

    @pytest.mark.long
    @pytest.mark.usefixtures("newer_servers")
    def test_valkey_9(self):
        self.run_seeds(newer_server("valkey"), range(200, 300))
