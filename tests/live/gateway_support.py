"""The helpers that test_gateway.py shares with other tests."""

import re
from contextlib import closing
from http.client import HTTPConnection, HTTPException

from click.testing import CliRunner
from prometheus_client.parser import text_string_to_metric_families

from argosy.bench.harness.cluster import START_SECONDS_MAX, GatewayCluster, wait_for
from argosy.cli import main

HOSTILE = "<img src=x onerror=alert(1)></td><script>alert(2)</script>"


class Cluster(GatewayCluster):
    """A cluster that serves its metrics."""

    listen_option = "--http"

    def scrape(self) -> bool:
        """Fetch every node's metrics, and return whether all nodes have answered."""
        for port in self.ports.values():
            with closing(HTTPConnection("127.0.0.1", port, timeout=START_SECONDS_MAX)) as connection:
                try:
                    connection.request("GET", "/metrics")
                    if b"\nargosy_node_up 1" not in connection.getresponse().read():
                        return False
                except OSError, HTTPException:
                    return False
        return True

    def _spawn(self, slot, extra_args):
        return super()._spawn(slot, [*extra_args, f"--label=note={HOSTILE}"])

    def get(self, slot, path):
        return fetch(HTTPConnection("127.0.0.1", self.ports[slot], timeout=START_SECONDS_MAX), path)

    def metrics(self, slot):
        families = text_string_to_metric_families(self.get(slot, "/metrics")[1])
        return {(each.name, *each.labels.values()): each.value for family in families for each in family.samples}

    def total(self, name, *labels):
        return sum(self.metrics(slot).get((f"argosy_{name}", *labels), 0) for slot in self.ports)

    def expect(self, slot, path, text):
        wait_for(f"{text!r} at {path}", lambda: text in self.get(slot, path)[1])
        return self.get(slot, path)[0]

    def gateway_pids(self, slot):
        return [int(each) for each in re.findall(r"gateway_pid=(\d+)", (self.directory / f"n{slot}.log").read_text())]


def fetch(connection, path, **headers):
    with closing(connection):
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        return response.status, response.read().decode()


def cli(*arguments, stdin=None):
    result = CliRunner().invoke(main, list(map(str, arguments)), input=stdin)
    assert result.exit_code == 0, result.output
    return result.stdout
