"""An operator's random actions, applied to two directories. One always runs a stock server. In the other, the operator switches
between that server and raftkv-server, which must match it, retain more writes, or refuse with advice that works.

RAFTKV_SCENARIOS sets how many scenarios the long cases divide among the three stock servers."""

import contextlib
import itertools
import os
import random
import re
import shutil
import socket
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path

import pytest

from tests.harness.beside_redis import debian_redis, newer_server
from tests.harness.cluster import HOST, SERVER, die_with_parent, patience, until
from tests.harness.external_replica import info
from tests.harness.wire import Connection, ConnectionLost

pytestmark = pytest.mark.own_network

USERS = "alice", "bob"
SCENARIOS = int(os.environ.get("RAFTKV_SCENARIOS", "300"))
NEEDS_SPACE = "use a larger disk"


class SmallVolume:
    """Has about as much space as a node needs. The operator enlarges it only if a start says so."""

    def __init__(self, path, mebibytes):
        self.path, self.mebibytes = path, mebibytes
        if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mebibytes}m", "tmpfs", path], capture_output=True).returncode:
            raise unittest.SkipTest("this user cannot mount a tmpfs")

    def enlarge(self):
        self.mebibytes += 50
        subprocess.run(["mount", "-o", f"remount,size={self.mebibytes}m", self.path], check=True)

    def close(self):
        subprocess.run(["umount", "--lazy", self.path], check=True)


class Writer(threading.Thread):
    """Writes until its connection is closed."""

    numbers = itertools.count()

    def __init__(self, server):
        super().__init__()
        self.prefix, self.client = f"{server.name}-concurrent", Connection((HOST, server.port), patience(60))
        self.acknowledged = set()
        self.start()
        until(lambda: self.acknowledged, 60, "a concurrent write")

    def run(self):
        with self.client, contextlib.suppress(ConnectionLost):
            while True:
                write = f"{self.prefix}-{next(self.numbers)}"
                if isinstance(self.client.call("RPUSH", "concurrent", write), int):
                    self.acknowledged.add(write)


class Server:
    """One instance in one of the two directories."""

    def __init__(self, home, name, port, program):
        self.home, self.name, self.port, self.program = home, name, port, program
        self.dump, self.acl, self.log = (home / f"{name}.{suffix}" for suffix in ("rdb", "acl", "log"))
        self.aof = "appendonly.aof" if name == "dump" else f"{name}.aof"
        self.process = self.volume = None
        self.has_save_points = False
        self.exiting = []  # processes that the operator has not waited for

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
        self.has_save_points = settings.get("save") != '""'
        self.log.unlink(missing_ok=True)  # the last process may still have it open
        with self.log.open("w") as log:
            self.process = subprocess.Popen(["redis-server", conf], executable=program, stdout=log, stderr=log, preexec_fn=die_with_parent)
        until(lambda: self.process.poll() is not None or self.serves(), 60, "the server serves or exits")
        if self.volume and NEEDS_SPACE in self.log.read_text():
            self.volume.enlarge()
            if self.process.poll() is not None:
                return self.try_start(settings, program)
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

    def stop(self, how, waits=True):
        """Without `waits`, it returns as soon as the connection is closed or the port is free, as many scripts do."""
        if how == "crash":
            self.process.kill()
            self.process.wait()
            return
        if how == "SIGTERM":
            self.process.terminate()
            until(self.port_is_free, 60, "the port is free", pause=0.001)
        else:
            with pytest.raises(ConnectionLost), Connection((HOST, self.port), patience(60)) as client:
                print(client.call(*how.split()))
        self.exiting.append(self.process)
        if waits:
            self.wait_for_exits()

    def wait_for_exits(self):
        while self.exiting:
            assert self.exiting.pop().wait(patience(60)) == 0, self.log.read_text()

    def port_is_free(self):
        with contextlib.suppress(OSError), socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((HOST, self.port))
            return True
        return False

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
        self.promised = set()  # concurrent writes that the next server must have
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
        followed_advice = self.trial.start(self.settings)
        self.reference.start(self.settings)
        self.trial.wait_for_exits()
        assert self.promised <= self.trial.writes(), "writes that were acknowledged during the stop were lost"
        return followed_advice

    def stop(self):
        how = self.r.choice(["SIGTERM", "SIGTERM", "SHUTDOWN", "SHUTDOWN SAVE", "SHUTDOWN NOSAVE", "crash", "crash"])
        waits = self.r.random() < 0.3 or self.trial.program != SERVER
        print("  ", how, "and wait" if waits else "and go on", self.settings)
        self.reference.stop(how)
        writers = [Writer(self.trial) for _ in range(self.r.choice([0, 0, 3]))]
        self.trial.stop(how, waits)
        for writer in writers:
            writer.join()
        saves = how == "SHUTDOWN SAVE" or (how in ("SIGTERM", "SHUTDOWN") and self.trial.has_save_points)
        is_durable = saves or self.settings["appendonly"] == "yes"
        acknowledged = set().union(*(writer.acknowledged for writer in writers))
        self.promised = acknowledged if is_durable else set()
        return acknowledged

    def check(self):
        assert self.reference.writes() <= self.trial.writes(), "writes were lost"
        assert self.reference.logins() == self.trial.logins(), "the users differ"

    def write(self):
        self.count += 1
        self.call("RPUSH", self.r.randrange(3), f"{self.trial.name}-{self.count}")

    def back_up(self):
        rewrites = self.trial.program == SERVER and self.settings["appendonly"] == "yes" and self.r.random() < 0.5
        self.reference.wait_until_saved()
        command = self.r.choice(["SAVE", "BGSAVE"])
        assert self.reference.call(command) and self.trial.call("BGREWRITEAOF" if rewrites else command)
        for server in self.servers:
            server.wait_until_saved()
        dump = self.trial.home / f"appendonlydir/{self.trial.aof}.last-dump" if rewrites else self.trial.dump
        assert dump.exists(), f"there is no dump: {self.trial.log.read_text()}"
        copy, writes = dump.read_bytes(), self.trial.writes()
        reader = Server(self.home, self.trial.name, 6300, self.stock)
        reader.acl.touch()
        reader.dump.write_bytes(copy)
        reader.start({})
        try:
            assert reader.writes() == writes, f"the backup is outdated: {self.trial.log.read_text()}"
        finally:
            reader.stop("crash")
        self.backups.append((copy, writes))

    def restore(self):
        copy, writes = self.r.choice(self.backups)
        self.stop()
        self.promised = set()
        self.settings["appendonly"] = "no"
        for server in self.servers:
            server.dump.write_bytes(copy)
        self.start()
        assert self.trial.writes() == writes, "the restore was ignored"

    def restart(self):
        before = self.trial.writes()
        acknowledged = self.stop()
        assert not self.start(), "a plain restart was refused"
        if self.trial.program == SERVER:
            after = self.trial.writes()
            assert before | acknowledged <= after, "a restart lost writes"
            assert all("concurrent" in write for write in after - before), "a restart changed the data"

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
    volume = SmallVolume(home / "trial", r.choice([490, 540, 590])) if len(names) == 1 and r.random() < 0.6 else None
    instances[0].trial.volume = volume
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
                for process in filter(None, [server.process, *server.exiting]):
                    process.kill()
                    process.wait()
        if volume:
            volume.close()
        shutil.rmtree(home)


class DebiansRedis(unittest.TestCase):
    def test_a_few_scenarios_with_debians_redis(self):
        for seed in range(6):
            run_scenario(debian_redis(), seed)

    @pytest.mark.long
    def test_many_scenarios(self):
        for seed in range(0, SCENARIOS, 3):
            run_scenario(debian_redis(), seed)


@pytest.mark.long
@pytest.mark.usefixtures("newer_servers")
class Redis8(unittest.TestCase):
    def test_many_scenarios(self):
        for seed in range(1, SCENARIOS, 3):
            run_scenario(newer_server("redis"), seed)


@pytest.mark.long
@pytest.mark.usefixtures("newer_servers")
class Valkey9(unittest.TestCase):
    def test_many_scenarios(self):
        for seed in range(2, SCENARIOS, 3):
            run_scenario(newer_server("valkey"), seed)
