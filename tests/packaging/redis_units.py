"""Debian's units for Redis run raftkv-server with the override of docs/operating/replacing-redis.md, under a real systemd.
For usage: scripts/dev/debian.sh --help."""

import shutil
import sys
import tempfile
from pathlib import Path

from tests.harness.cluster import until
from tests.harness.pages import blocks_of
from tests.packaging.machine import Machine, make_network

SECOND_INSTANCE = """
sed -e 's/^port .*/port 6380/; s/^dbfilename .*/dbfilename dump-shop.rdb/; s/^appendonly no/appendonly yes/' \\
    -e 's|/run/redis/|/run/redis-shop/|; s|redis-server.log|redis-server-shop.log|' /etc/redis/redis.conf >/etc/redis/redis-shop.conf
systemctl start redis-server redis-server@shop
"""


def check_unit(machine, unit, port, override):
    def call(command):
        return machine.try_shell(f"redis-cli -p {port} {command}")[1].strip()

    def restart(count):
        machine.shell(f"systemctl daemon-reload; systemctl stop {unit}")
        assert machine.shell(f"systemctl show --value -p Result -p NRestarts {unit}").split() == ["success", "0"]
        machine.shell(f"systemctl start {unit}")
        until(lambda: call("GET n") == str(port + count), 60, f"{unit} has all writes", 0.2)
        assert call("INCR n") == str(port + count + 1)

    assert call(f"SET n {port}") == "OK"
    file = machine.root / f"etc/systemd/system/{unit}.service.d/override.conf"
    file.parent.mkdir()
    file.write_text(override)
    restart(0)
    assert "io-1" in machine.shell(f"cat /proc/$(systemctl show --value -p MainPID {unit})/task/*/comm")
    machine.shell(f"redis-benchmark -p {port} -t set -n 2000 -q")
    assert call("SAVE") == "OK"
    restart(1)
    file.unlink()
    restart(2)
    assert "raft" not in call("INFO server")
    file.write_text(override)
    restart(3)


def check_units(machine):
    machine.shell("apt-get install --yes redis-server; echo io-threads 3 >>/etc/redis/redis.conf" + SECOND_INSTANCE)
    (override,) = blocks_of("replacing-redis.md", "Under systemd")
    check_unit(machine, "redis-server", 6379, override)
    check_unit(machine, "redis-server@shop", 6380, override.replace("redis.conf", "redis-%i.conf"))


def main(base, packages):
    make_network()
    with tempfile.TemporaryDirectory(prefix="raftkv-") as home:
        machine = Machine("redis", "10.0.0.1", base, home)
        try:
            for package in Path(packages).glob("*.deb"):
                shutil.copy(package, machine.root / "root")
            machine.boot().shell("apt-get install --yes ./*.deb")
            check_units(machine)
        except Exception:
            print(machine.try_shell("journalctl -n 25; tail /var/log/redis/*")[1], file=sys.stderr)
            raise
        finally:
            machine.discard()


if __name__ == "__main__":
    main(*sys.argv[1:])
