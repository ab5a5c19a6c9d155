"""The clients of one node's gateways: a psql for each statement, a lasting connection of psycopg, and etcd's JSON API.

None has a timeout, so that a request that hangs is still there when the stacks are saved.
"""

import json
import random
import re
import ssl
import subprocess
import sys
from base64 import b64decode, b64encode
from functools import partial
from http.client import HTTPException, HTTPSConnection

import psycopg

from tests.upgrade.clients.probes import Attempt, append_to_lists, run_probes

PROBE_NAMES = ("psql", "psycopg", "etcd")
OUTAGE_STATES = ("08", "40", "57P")  # a lost connection, a rollback or an unknown outcome, and a shutdown
OUTAGE_STATUSES = (503, 504)
PSQL_CONNECTION_LOST = 2
ETCD_KEY = "etcd/register"


def run_psql(conninfo: str, statement: str) -> list[list[str]]:
    options = ["--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--set=VERBOSITY=verbose"]
    done = subprocess.run(["psql", *options, "--command", statement, conninfo], capture_output=True, text=True)
    state = re.search(r"ERROR: +(\w{5})", done.stderr)
    if done.returncode == PSQL_CONNECTION_LOST or (state and state[1].startswith(OUTAGE_STATES)):
        raise ConnectionError(done.stderr)
    assert done.returncode == 0, done.stderr
    return [line.split("|") for line in done.stdout.splitlines()]


class PostgresClient:
    def __init__(self, conninfo: str) -> None:
        self._conninfo = conninfo
        self._sql: psycopg.Connection | None = None

    def execute(self, statement: str) -> list:
        """Run the statement in a transaction block, so that a node can stop while it has locked rows."""
        try:
            if self._sql is None or self._sql.closed:
                self._sql = psycopg.connect(self._conninfo, autocommit=True)
            with self._sql.transaction():
                return self._sql.execute(statement).fetchall()
        except psycopg.OperationalError as error:
            if error.sqlstate is None or error.sqlstate.startswith(OUTAGE_STATES):
                raise ConnectionError(error) from error
            raise


class EtcdClient:
    def __init__(self, address: str, tls_dir: str) -> None:
        tls = ssl.create_default_context(cafile=f"{tls_dir}/ca.crt")
        tls.load_cert_chain(f"{tls_dir}/client.crt", f"{tls_dir}/client.key")
        self._connection = HTTPSConnection(address, context=tls)
        self._revision = 0

    def _call(self, method: str, **fields: str) -> dict:
        request = {name: b64encode(text.encode()).decode() for name, text in fields.items()}
        try:
            self._connection.request("POST", f"/v3/kv/{method}", json.dumps(request))
            response = self._connection.getresponse()
            body = response.read()
        except (OSError, HTTPException) as error:
            self._connection.close()
            raise ConnectionError(error) from error
        if response.status in OUTAGE_STATUSES:
            raise ConnectionError(body)
        assert response.status == 200, body
        return json.loads(body)

    def use_register(self, attempt: Attempt) -> None:
        if random.random() < 0.5:
            rows = self._call("range", key=ETCD_KEY).get("kvs")
            observed = b64decode(rows[0]["value"]).decode() if rows else None
            attempt.record(register={"key": ETCD_KEY, "observed": observed})
        else:
            attempt.record(register={"key": ETCD_KEY, "written": str(attempt.number)})
            revision = int(self._call("put", key=ETCD_KEY, value=str(attempt.number))["header"]["revision"])
            assert revision > self._revision, "the revision has not risen"
            self._revision = revision


def main(history: str, process: int, conninfo: str, etcd_address: str, tls_dir: str) -> None:
    probes = {
        "psql": partial(append_to_lists, partial(run_psql, conninfo)),
        "psycopg": partial(append_to_lists, PostgresClient(conninfo).execute),
        "etcd": EtcdClient(etcd_address, tls_dir).use_register,
    }
    run_probes(history, process, probes)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), *sys.argv[3:])
