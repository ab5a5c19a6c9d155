"""Three real nodes with both gateways keep every acknowledged write when their leader is killed."""

from base64 import b64decode, b64encode
from contextlib import suppress

import psycopg
import pytest

import argosy
from argosy.bench.harness.cluster import START_SECONDS_MAX, free_ports, wait_for
from tests.live.etcd.cluster import EtcdCluster


class Cluster(EtcdCluster):
    def __init__(self):
        super().__init__()
        self._sql_ports = {}

    def _spawn(self, slot, extra_args):
        port = self._sql_ports.setdefault(slot, free_ports(1)[0])
        return super()._spawn(slot, [*extra_args, f"--pg-listen=127.0.0.1:{port}", "--postgres-defaults"])

    def sql(self, slot, text):
        """Return the rows of an idempotent statement, which is repeated while the cluster is unavailable."""
        url = f"postgresql://argosy@127.0.0.1:{self._sql_ports[slot]}/argosy"

        def attempt():
            with suppress(psycopg.OperationalError), psycopg.connect(url, autocommit=True) as connection:
                cursor = connection.execute(text)
                return [cursor.fetchall() if cursor.description else None]

        return wait_for(text, attempt)[0]

    def etcd(self, slot, method, **fields):
        body = {name: b64encode(value.encode()).decode() for name, value in fields.items()}

        def attempt():
            with suppress(ConnectionError):
                status, answer = self.post(slot, f"/v3/kv/{method}", body)
                return status == 200 and answer

        return wait_for(method, attempt)


@pytest.mark.quick
def test_writes_of_every_protocol_survive_a_kill():
    def write(slot, name):
        db.put(name, b"")
        cluster.sql(slot, f"INSERT INTO t VALUES ('{name}') ON CONFLICT DO NOTHING")
        cluster.etcd(slot, "put", key=name)

    def read(slot):
        keys = [key.decode() for key, _ in db.scan()]
        rows = [name for (name,) in cluster.sql(slot, "SELECT name FROM t ORDER BY name")]
        pairs = cluster.etcd(slot, "range", key="a", range_end="z")["kvs"]
        return [keys, rows, [b64decode(each["key"]).decode() for each in pairs]]

    with Cluster() as cluster:
        cluster.start(3)
        with argosy.connect(cluster.live_addresses(), timeout=START_SECONDS_MAX) as db:
            victim = cluster.slot_of(cluster.busiest_leader())
            survivor = next(slot for slot in cluster.ports if slot != victim)
            cluster.sql(victim, "CREATE TABLE IF NOT EXISTS t (name text PRIMARY KEY)")
            write(victim, "before")
            cluster.kill(victim)
            assert read(survivor) == [["before"]] * 3
            write(survivor, "during")
            cluster.restart(victim)
            assert read(victim) == [["before", "during"]] * 3
