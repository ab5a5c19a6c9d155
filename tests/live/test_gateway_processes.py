"""A node with both gateway processes: their independence, and the replacement of one that hangs or keeps stopping."""

import json
import os
import re
import signal
import sys
from http.client import HTTPConnection

import psycopg
import pytest
from click.testing import CliRunner

from argosy.bench.harness.cluster import START_SECONDS_MAX, wait_for
from argosy.bench.harness.processes import free_ports
from argosy.cli import main
from tests.live.dev_support import is_alive
from tests.live.gateway_support import Cluster, fetch

# The command line, with a limit for hangs that a test can wait for.
IMPATIENT_NODE = """
from argosy.gateway.process import watchdog
watchdog.SILENT_SECONDS, watchdog.HUNG_SECONDS_MIN = 2.0, 10.0
from argosy.cli import main
main()
"""


class Node(Cluster):
    def _spawn(self, slot, extra_args):
        self._program = [sys.executable, "-c", IMPATIENT_NODE]
        self.pg_port, self.etcd_port = free_ports(2)
        listeners = [f"--pg-listen=127.0.0.1:{self.pg_port}", f"--etcd-listen=127.0.0.1:{self.etcd_port}"]
        return super()._spawn(slot, listeners)

    def log(self):
        return (self.directory / "n1.log").read_text()

    def pid(self, protocols, restarts=0):
        pattern = rf"gateway_pid=(\d+) protocols={protocols}\n"
        return int(wait_for(f"a gateway for {protocols}", lambda: re.findall(pattern, self.log())[restarts:])[0])

    def status(self, *options):
        return CliRunner().invoke(main, ["status", f"--connect={self.address()}", *options])

    def wait_for_problem(self, text):
        def report():
            result = self.status("--json")
            return text in result.stdout and result

        result = wait_for(f"the status to say {text!r}", report)
        status = json.loads(result.stdout)
        assert result.exit_code == 1 and not status["healthy"]
        return status["failing_gateways"]

    def select(self):
        with psycopg.connect(f"postgresql://argosy@127.0.0.1:{self.pg_port}/argosy") as connection:
            return connection.execute("SELECT 7").fetchone()[0]


@pytest.mark.long
def test_failing_gateway_is_reported_and_replaced_while_the_other_serves():
    with Node() as node:
        node.start(1)
        sql, other = node.pid("pg"), node.pid("etcd,http")
        os.kill(sql, signal.SIGSTOP)
        try:
            assert fetch(HTTPConnection("127.0.0.1", node.etcd_port, timeout=START_SECONDS_MAX), "/version")[0] == 200
            assert [each["node"] for each in node.wait_for_problem("--pg-listen on node 1 has not responded")] == [1]
            assert node.select() == 7  # The connection waits at the port for the new process.
        finally:
            if is_alive(sql):
                os.kill(sql, signal.SIGKILL)
        assert "the gateway does not respond" in node.log() and "killed because it was hung" in node.log()
        wait_for("a healthy status", lambda: node.status().exit_code == 0)
        assert node.total("gateway_hangs_total") == node.total("gateway_restarts_total") == 1
        assert node.total("gateways_failing") == 0 and is_alive(other)

        sql = node.pid("pg", 1)
        for restarts in range(3):
            os.kill(node.pid("etcd,http", restarts), signal.SIGKILL)
        other = node.pid("etcd,http", 3)
        node.wait_for_problem("keeps stopping")
        assert "--etcd-listen and --http on node 1 keeps stopping (signal 9)" in node.status().stdout
        assert node.total("gateways_failing") == node.total("cluster_failing_gateways") == 1
        assert node.select() == 7 and is_alive(sql)

        node.processes[0].terminate()
        assert node.processes[0].wait(START_SECONDS_MAX) == 0
        assert not is_alive(sql) and not is_alive(other)


PLANTED_BUGS = """
import sys
if "start" in sys.orig_argv:
    from argosy.txn.requests.get import GetRequest
    GetRequest.read = None
elif "argosy.gateway" in str(sys.orig_argv):
    from argosy.gateway.http import server
    server.json_response = None
"""


@pytest.mark.long
def test_internal_errors_of_a_node_and_its_gateway_share_one_metric(tmp_path, monkeypatch, internal_errors):
    (tmp_path / "sitecustomize.py").write_text(PLANTED_BUGS)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    with Node() as node:
        node.start(1)
        result = CliRunner().invoke(main, ["get", "key", f"--connect={node.address()}"])
        assert result.exit_code and "internal error in GetRequest on node 1" in result.stderr
        assert fetch(HTTPConnection("127.0.0.1", node.ports[1], timeout=START_SECONDS_MAX), "/health/live")[0] == 500
        wait_for("both errors in the metric", lambda: node.total("internal_errors_total") == 2)
        assert "internal error contained in GetRequest" in node.log() and node.select() == 7
