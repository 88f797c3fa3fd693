"""A real S3 server: SeaweedFS, which scripts/dev/newer_servers.sh installs."""

import json
import os
import shutil
import subprocess
import unittest

from tests.harness.cluster import BUILD_DIR, SCRIPTS, die_with_parent, until
from tests.harness.ports import free_port_base

PROGRAM = os.path.join(BUILD_DIR, "newer_servers/seaweedfs/bin/weed")


class S3Server:
    """A context manager. It has the bucket "backups", in up to 40 volumes; `environment` has the variables that its clients need."""

    def __init__(self, home, host="127.0.0.1", volume_mb=64):
        if not os.path.exists(PROGRAM) and not shutil.which("micromamba"):
            raise unittest.SkipTest("micromamba is needed to install the S3 server")
        subprocess.run([os.path.join(SCRIPTS, "dev/newer_servers.sh"), "s3"], env={**os.environ, "RAFTKV_BUILD_DIR": BUILD_DIR}, check=True)
        os.makedirs(home)
        self.home = home
        self.host = host
        self.volume_mb = volume_mb
        self.port = free_port_base(8)
        self.environment = {
            "AWS_ENDPOINT_URL": f"http://{host}:{self.port}",
            "AWS_ACCESS_KEY_ID": "raftkv",
            "AWS_SECRET_ACCESS_KEY": os.urandom(8).hex(),
        }
        credentials = [{"accessKey": "raftkv", "secretKey": self.environment["AWS_SECRET_ACCESS_KEY"]}]
        with open(os.path.join(home, "s3.json"), "w") as file:
            json.dump({"identities": [{"name": "raftkv", "credentials": credentials, "actions": ["Admin"]}]}, file)

    def rclone(self, *words, **options):
        """The server is the remote ":s3:"."""
        flags = ["--s3-env-auth", "--s3-provider=Other", "--s3-endpoint", self.environment["AWS_ENDPOINT_URL"], "--retries=1"]
        command = [shutil.which("rclone"), "--quiet", "--low-level-retries=1", *flags, *words]
        return subprocess.run(command, env={**self.environment, "HOME": self.home}, capture_output=True, text=True, **options)

    def start(self):
        names = [f"{part}.port{grpc}" for part in ("s3", "master", "volume", "filer") for grpc in ("", ".grpc")]
        ports = [f"-{name}={self.port + number}" for number, name in enumerate(names)]
        flags = [f"-ip={self.host}", f"-ip.bind={self.host}", "-dir=.", "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0"]
        flags += [f"-master.volumeSizeLimitMB={self.volume_mb}", "-volume.max=40", "-volume.minFreeSpace=0", "-master.telemetry=false"]
        flags += ["-master.raftHashicorp", "-master.electionTimeout=1s"]
        with open(os.path.join(self.home, "log"), "ab") as log:
            self.process = subprocess.Popen([PROGRAM, "server", *flags, *ports], cwd=self.home, stdout=log, stderr=log, preexec_fn=die_with_parent)
        until(lambda: self.rclone("rcat", ":s3:backups/probe", input="1").returncode == 0, 90, "the S3 server takes a file", 0.5)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.kill()
