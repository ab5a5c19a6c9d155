"""A cluster of node processes that were started with `--pg-listen` and `--postgres-defaults`."""

import re

import psycopg

from argosy.bench.harness.cluster import GatewayCluster


class DefaultsCluster(GatewayCluster):
    listen_option = "--pg-listen"

    def _spawn(self, slot, extra_args):
        return super()._spawn(slot, [*extra_args, "--postgres-defaults"])

    def url(self, slot=1, database="argosy"):
        return f"postgresql://argosy@127.0.0.1:{self.ports[slot]}/{database}"

    @property
    def urls(self):
        return [self.url(slot) for slot in self.ports]

    def connect(self, slot=1, database="argosy", **options):
        """Return a connection in autocommit mode. It waits for a gateway that is still starting."""
        return psycopg.connect(self.url(slot, database), autocommit=True, **options)

    def gateway_pid(self, slot):
        log = (self.directory / f"n{slot}.log").read_text()
        return int(re.findall(r"the gateway is running.*pid=(\d+)", log)[-1])

    def start(self, count, settings=None):
        """Start the nodes, and also wait until their gateways serve."""
        super().start(count, settings)
        for slot in self.ports:
            self.connect(slot).close()
