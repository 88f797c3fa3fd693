"""Certificates for tests, made by the openssl program."""

import collections
import os
import ssl
import subprocess
import time

Pair = collections.namedtuple("Pair", "cert key")
NEW_KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc")


def openssl(*args, stdin=None):
    return subprocess.run(["openssl", *args], input=stdin, capture_output=True, check=True).stdout


def validity(days):
    """OpenSSL 3.4 refuses negative days, and has options for the dates instead."""
    if days >= 0 or b"-not_after" not in subprocess.run(["openssl", "x509", "-help"], capture_output=True).stderr:
        return ("-days", str(days))
    start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + 86400 * day)) for day in (days - 1, days))
    return ("-not_before", start, "-not_after", end)


class Authority:
    """A certificate authority with its files in `home`."""

    def __init__(self, home, name="authority", days=365):
        self.home = os.path.join(home, name)
        os.makedirs(self.home)
        self.cert, self.key = self._paths("ca")
        self.extensions = os.path.join(self.home, "extensions.cnf")
        with open(self.extensions, "w") as file:
            file.write("authorityKeyIdentifier=keyid\n")
        usage = ("-addext", "keyUsage=critical,keyCertSign")  # required by Python 3.13
        openssl("req", "-x509", *NEW_KEY, *usage, "-days", str(days), "-subj", f"/CN={name}", "-keyout", self.key, "-out", self.cert)

    def _paths(self, name):
        return Pair(os.path.join(self.home, name + ".crt"), os.path.join(self.home, name + ".key"))

    def issue(self, name, days=100, hosts="IP:127.0.0.1"):
        """A certificate for servers and clients. With negative `days` it has expired."""
        pair = self._paths(name)
        request = openssl("req", "-new", *NEW_KEY, "-subj", f"/CN={name}", "-addext", f"subjectAltName={hosts}", "-keyout", pair.key)
        signer = ("-CA", self.cert, "-CAkey", self.key)
        extensions = ("-copy_extensions", "copy", "-extfile", self.extensions)
        openssl("x509", "-req", *signer, *validity(days), *extensions, "-out", pair.cert, stdin=request)
        return pair

    def server_flags(self, pair, mode="require"):
        return [f"--tls={mode}", f"--tls_cert_file={pair.cert}", f"--tls_key_file={pair.key}", f"--tls_ca_cert_file={self.cert}"]

    def cli_flags(self, pair=None):
        """For redis-cli and raftkv-cli."""
        return ["--tls", "--cacert", self.cert, *(["--cert", pair.cert, "--key", pair.key] if pair else [])]

    def context(self, pair=None):
        """For a client that trusts this authority."""
        context = ssl.create_default_context(cafile=self.cert)
        if pair:
            context.load_cert_chain(*pair)
        return context
