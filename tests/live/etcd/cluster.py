"""A cluster of processes with `--etcd-listen`, and etcd's own programs."""

import json
import os
import re
import shutil
import subprocess
from contextlib import closing, contextmanager
from http.client import HTTPConnection

import pytest

from argosy.bench.harness.cluster import START_SECONDS_MAX, EtcdGatewayCluster, wait_for


def require_program(name):
    if shutil.which(name) is None:
        pytest.skip(f"{name} is not installed; it is in Debian's etcd-client and etcd-server, which .ci/run unpacks")


class EtcdCluster(EtcdGatewayCluster):
    """A cluster with access to its logs and to the JSON form of the API."""

    def log(self, slot):
        return (self.directory / f"n{slot}.log").read_text()

    def gateway_pids(self, slot):
        return [int(each) for each in re.findall(r"gateway_pid=(\d+)", self.log(slot))]

    def post(self, slot, path, body, **headers):
        """Return the status and the JSON value of the answer to a body, which may be bytes."""
        with closing(HTTPConnection("127.0.0.1", self.ports[slot], timeout=START_SECONDS_MAX)) as connection:
            connection.request("POST", path, body if isinstance(body, bytes) else json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, json.loads(response.read())

    def get(self, slot, path):
        """Return the status and the text of the answer."""
        with closing(HTTPConnection("127.0.0.1", self.ports[slot], timeout=START_SECONDS_MAX)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()

    def client_urls(self, slot):
        members = self.post(slot, "/v3/cluster/member/list", {})[1].get("members", [])
        return sorted(url for member in members for url in member.get("clientURLs", []))

    def wait_serving(self):
        urls = sorted(f"http://{each}" for each in self.endpoints)
        for slot in self.ports:
            wait_for("the gateways", lambda slot=slot: self.client_urls(slot) == urls)


class Etcdctl:
    """etcdctl with fixed endpoints and options."""

    def __init__(self, endpoints, *options):
        self._command = ["etcdctl", f"--endpoints={','.join(endpoints)}", *map(str, options)]
        self._command += [f"--dial-timeout={START_SECONDS_MAX}s", f"--command-timeout={START_SECONDS_MAX}s"]
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("ETCDCTL_")}
        self._options = {"env": inherited, "text": True, "stdout": subprocess.PIPE}

    def __call__(self, *arguments, stdin="", fails=False):
        """Return the standard output, or with `fails` the standard error."""
        command = [*self._command, *map(str, arguments)]
        done = subprocess.run(command, input=stdin, stderr=subprocess.PIPE, timeout=START_SECONDS_MAX, **self._options)
        assert bool(done.returncode) == fails, done
        return done.stderr if fails else done.stdout

    def json(self, *arguments):
        return json.loads(self("--write-out=json", *arguments))

    @contextmanager
    def start(self, *arguments):
        """Yield a running process."""
        with subprocess.Popen([*self._command, *map(str, arguments)], **self._options) as process:
            try:
                yield process
            finally:
                process.kill()
