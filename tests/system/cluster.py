"""Nodes with a short retention, the commands of their operator, and the transactions of their clients."""

import re
import subprocess
import sys
import time

import psycopg

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.sql.storage.unpublished.leases import REVOKED_MESSAGE
from tests.live.postgres.cluster import DefaultsCluster
from tests.shortcuts.selection import Selection, take_failures

RETENTION_SECONDS = 2
LEVELS = ("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")
RETRIED_STATES = ("40001", "40P01", "72000")
WAIT_SECONDS_MAX = 300


class SystemCluster(DefaultsCluster):
    def _spawn(self, slot, extra_args):
        return super()._spawn(slot, [*extra_args, f"--retention-seconds={RETENTION_SECONDS}", "--log-json"])

    def audit_caches(self):
        """Audit the caches of the nodes that start from now on. `check_logs` reports the failures."""
        self._environment = Selection(audit=True).environment(self.directory / "audit")

    def command(self, *arguments):
        """Run a command of the command line on this cluster."""
        run_command(*arguments, f"--connect={self.address()}")

    def wait_for_collection(self):
        """Wait until the safe point has passed the present, which takes at least one retention period."""
        with argosy.connect(self.address()) as db:
            present = db.put("clock", "")

        def has_passed():
            status = self.request(GetClusterStatus())
            return status is not None and status.safe_point > present

        wait_for("the safe point to advance", has_passed, WAIT_SECONDS_MAX, pause=0.2)

    def check_logs(self):
        """Fail if a node has exited or logged an error, such as a refused deletion."""
        assert self.live_addresses() == self.addresses, "a node has exited"
        failures = take_failures(self.directory / "audit")
        assert not failures, failures
        for log in self.directory.glob("*.log"):
            errors = re.findall(r'^.*(?:"level": "error"|Traceback).*', log.read_text(), re.MULTILINE)
            assert not errors, f"{log.name}: {errors[0]}"


def run_command(*arguments):
    command = [sys.executable, "-m", "argosy", *map(str, arguments)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_SECONDS_MAX)
    assert done.returncode == 0, f"argosy {arguments} failed: {done.stdout}{done.stderr}"


def commit(sql, level, body):
    """Repeat `body` in a transaction until that commits, and return its result.

    No faults are injected, so an unknown outcome fails the run like any other error.
    """
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while True:
        began_at = time.monotonic()
        try:
            sql.execute(f"BEGIN ISOLATION LEVEL {level}")
            result = body()
            assert sql.execute("COMMIT").statusmessage == "COMMIT"
            return result
        except psycopg.Error as error:
            now = time.monotonic()
            if error.sqlstate not in RETRIED_STATES or now > deadline:
                raise
            if REVOKED_MESSAGE in str(error):
                assert now - began_at >= RETENTION_SECONDS, "a load was revoked within the retention period"
            sql.execute("ROLLBACK")
