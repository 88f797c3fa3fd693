"""A run with --secure: the nodes require TLS, and the clients log in as a user with key patterns. The load programs
learn of that from the environment variables of raftkv-cli."""

import functools
import os
import ssl

from tests.harness.certificates import Authority
from tests.harness.wire import Connection

USER, PASSWORD = "load", "load-password"
ADMIN, ADMIN_PASSWORD = "admin", "admin-password"
# All keys of the load have a colon, except for one that a cache reads to wait for its invalidations.
RULES = ("on", f">{PASSWORD}", "~*:*", "%R~never*", "&*", "+@all", "-@admin")


class Security:
    """The certificates and the aclfile of a run, from which new nodes know the tests' own user."""

    def __init__(self, folder):
        self.authority = Authority(folder)
        path = os.path.join(folder, "users.acl")
        with open(path, "w") as file:
            file.write(f"user default off\nuser {ADMIN} on >{ADMIN_PASSWORD} ~* &* +@all\n")
        self.flags = [*self.authority.server_flags(self.authority.issue("node")), "--tls_auth_clients=no", f"--aclfile={path}"]
        os.environ.update(RAFTKV_CACERT=self.authority.cert, RAFTKV_USER=USER, RAFTKV_PASSWORD=PASSWORD)

    def apply(self, cluster):
        """Call this before the nodes start."""
        cluster.flags += self.flags
        cluster.tls, cluster.user, cluster.password = self.authority.context(), ADMIN, ADMIN_PASSWORD


def add_user(cluster):
    reply = cluster.call("ACL", "SETUSER", USER, *RULES)
    assert reply == "OK", reply


def redis_options():
    """For the clients of redis-py."""
    if os.environ.get("RAFTKV_USER") != USER:
        return {}
    tls = {"ssl": True, "ssl_ca_certs": os.environ["RAFTKV_CACERT"]} if "RAFTKV_CACERT" in os.environ else {}
    return {**tls, "username": USER, "password": PASSWORD}


@functools.cache
def _context():
    return ssl.create_default_context(cafile=os.environ["RAFTKV_CACERT"]) if "RAFTKV_CACERT" in os.environ else None


def connect(address, timeout):
    """Raises OSError or ConnectionLost."""
    if os.environ.get("RAFTKV_USER") != USER:
        return Connection(address, timeout)
    connection = Connection(address, timeout, _context())
    try:
        if connection.call("AUTH", USER, PASSWORD) != "OK":
            raise ConnectionRefusedError("the node does not know the user yet")
    except BaseException:
        connection.close()
        raise
    return connection
