"""Nodes with a short retention, the commands of their operator, and the transactions of their clients."""

import re
import time
from dataclasses import replace

import psycopg

import argosy
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.sql.storage.unpublished.leases import REVOKED_MESSAGE
from tests.production.cluster import THIS_TREE, ProductionCluster
from tests.shortcuts.selection import Selection, take_failures

RETENTION_SECONDS = 2
LEVELS = ("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")
RETRIED_STATES = ("40001", "40P01", "72000")
WAIT_SECONDS_MAX = 300
OVERLOADED_DETAIL = "the leader of the range is overloaded"


class SystemCluster(ProductionCluster):
    wait_seconds_max = WAIT_SECONDS_MAX

    def __init__(self, size, has_schedule):
        # Garbage collection stays behind the last scheduled backup, so the schedule is as short as the retention.
        backup_seconds = RETENTION_SECONDS if has_schedule else None
        super().__init__(size, retention_seconds=RETENTION_SECONDS, backup_seconds=backup_seconds)

    def start_with_audit(self):
        """Start nodes that audit their caches. `check_logs` reports the failures."""
        self.start(replace(THIS_TREE, environment=Selection(audit=True).environment(self.directory / "audit")))

    def wait_for_collection(self):
        """Wait until the safe point has passed the present, which takes at least one retention period."""
        with argosy.connect(self.address(), tls_dir=self.tls_dir) as db:
            present = db.put("clock", "")

        def has_passed():
            status = self.request(GetClusterStatus())
            return status is not None and status.safe_point > present

        self.wait("the safe point to advance", has_passed)

    def check_logs(self):
        """Fail if a node has exited or logged an error, such as a refused deletion."""
        self.wait_for_scrapes()
        failures = take_failures(self.directory / "audit")
        assert not failures, failures
        for log in self.logs.glob("*.log"):
            errors = re.findall(r'^.*(?:"level": "error"|Traceback).*', log.read_text(), re.MULTILINE)
            assert not errors, f"{log.name}: {errors[0]}"


def outlast_overload(body):
    """Repeat a statement outside a transaction while the nodes shed it, as they do on a slow machine.

    Any other 40001 fails the run, because the gateway must retry the conflicts of such a statement itself.
    """
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while True:
        try:
            return body()
        except psycopg.errors.SerializationFailure as error:
            if error.diag.message_detail != OVERLOADED_DETAIL or time.monotonic() > deadline:
                raise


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
