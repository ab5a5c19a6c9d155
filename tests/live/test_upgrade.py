"""A rolling upgrade of three real processes to a patched copy of the source, under checked transfers."""

import json
import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from random import Random

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.cli import main
from argosy.node.base.child_process import child_environment
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.ranges.placement.protocol.upgrade import HoldUpgrade
from tests.live import next_release
from tests.live.next_release import CURRENT, NEXT
from tests.mutants.mutant import ROOT

ACCOUNTS = [f"{half}/{number}" for half in "az" for number in range(3)]
# A client of the next release. It makes a transfer with the new fields, and then sends the new command.
NEW_CLIENT = """
import sys, argosy
from argosy.ranges.placement.protocol.messages import SetSplitLoad
from argosy.runtime.remote import admin_client
with argosy.connect(sys.argv[1]) as db, admin_client(sys.argv[1]) as request:
    db.run(lambda tx: tx.put("b/new", tx.get("b/new", b"") + b"x"))
    try:
        print(db.cluster_version(), request(SetSplitLoad(123_456)))
    except argosy.ClusterTooOld as error:
        print(db.cluster_version(), error)
"""


@pytest.fixture(scope="module")
def new(tmp_path_factory):
    return next_release.build(tmp_path_factory.mktemp("next"))


def from_source(source):
    return {"cwd": source, "env": {**os.environ, "PYTHONPATH": str(source)}, "stdin": subprocess.DEVNULL}


def run_python(source, *arguments):
    command = [sys.executable, *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False, **from_source(source))


class MixedCluster(ProcessCluster):
    """A cluster whose nodes start from the source tree `source`."""

    source = ROOT

    def _spawn(self, slot, extra_args):
        self._environment = child_environment(self.source)
        return super()._spawn(slot, extra_args)

    def stop(self, slot):
        assert self.processes[slot - 1].stop() == 0

    def roll(self, slot, source):
        """Restart a node from another source tree, and wait until the cluster knows its release."""
        node = next(each.node for each in self.nodes() if each.address == self.addresses[slot - 1])
        self.stop(slot)
        self.source, highest = source, CURRENT if source == ROOT else NEXT
        self.restart(slot)
        wait_for("its report", lambda: dict(self.request(GetClusterStatus()).upgrade.nodes)[node].highest == highest)
        self.wait_healthy(3)
        return node

    def cli(self, *arguments, status=0):
        result = CliRunner().invoke(main, [*arguments, "--connect", self.address()], catch_exceptions=False)
        assert result.exit_code == status, result.output
        return result.output

    def healthy_status(self):
        """Return the output of `status`. The leader of a new range is known only after its next heartbeat."""
        results = []

        def is_healthy():
            results.append(CliRunner().invoke(main, ["status", "--connect", self.address()], catch_exceptions=False))
            return results[-1].exit_code == 0

        wait_for("a healthy cluster", is_healthy)
        return results[-1].output

    def run_new_client(self, source):
        result = run_python(source, "-c", NEW_CLIENT, self.address())
        assert result.returncode == 0, result.stderr
        return result.stdout


def transfer(tx, number, source, target):
    tx[source], tx[target] = b"%d" % (int(tx[source]) - 1), b"%d" % (int(tx[target]) + 1)
    tx[f"done/{number}"] = f"{source} {target}"


def check_books(db, acknowledged):
    """Check that every acknowledged transfer is recorded, and that the balances follow from the records."""
    with db.snapshot() as snapshot:
        records, expected = dict(snapshot.scan(prefix="done/")), dict.fromkeys(ACCOUNTS, 0)
        for source, target in (value.decode().split() for value in records.values()):
            expected[source] -= 1
            expected[target] += 1
        assert {account: int(snapshot[account]) for account in ACCOUNTS} == expected
    assert {b"done/%d" % number for number in acknowledged} <= records.keys()


@contextmanager
def transfers(db):
    """Run transfers on one connection of this release. Yields a function that waits for more and checks them."""
    stop, acknowledged, rng = threading.Event(), [], Random(1)

    def run():
        number = 0
        while not stop.wait(0.02):
            number += 1
            with suppress(argosy.OutcomeUnknown, argosy.Unavailable, argosy.Aborted):
                db.run(transfer, number, *rng.sample(ACCOUNTS, 2))
                acknowledged.append(number)

    def check_progress():
        goal = len(acknowledged) + 10
        wait_for("more transfers", lambda: running.result() if running.done() else len(acknowledged) >= goal)
        check_books(db, list(acknowledged))

    db.batch((account, b"0") for account in ACCOUNTS)
    with ThreadPoolExecutor(1) as thread:
        running = thread.submit(run)
        try:
            yield check_progress
        finally:
            stop.set()
        running.result()


@pytest.mark.long
def test_rolling_upgrade_with_a_rollback(tmp_path, new):
    with MixedCluster(str(tmp_path)) as cluster:
        cluster.start(3)
        cluster.cli("split", "m")
        with argosy.connect(cluster.address()) as db, transfers(db) as check_progress:
            assert "held" in cluster.cli("upgrade", "hold")
            assert cluster.run_new_client(new).startswith(
                f"{CURRENT} SetSplitLoad needs cluster version {NEXT}; upgrade"
            )
            for slot in (1, 2, 3):
                assert ("mixed releases" in cluster.healthy_status()) == (slot > 1)
                cluster.roll(slot, new)
                check_progress()
            assert cluster.run_new_client(new).startswith(f"{CURRENT} SetSplitLoad needs cluster version {NEXT}, but")

            node = cluster.roll(2, ROOT)
            move = ["move", "1", str(node), "--connect", cluster.address()]  # It fails until the node has caught up.
            wait_for("the old release to lead a range", lambda: CliRunner().invoke(main, move).exit_code == 0)
            check_progress()
            assert f"do not support cluster version {NEXT}: {node};" in cluster.cli("upgrade", "finalize", status=1)
            shown = json.loads(cluster.cli("upgrade", "status", "--json"))
            assert (shown["version"], shown["available"], shown["held"], shown["outdated"]) == (
                CURRENT,
                NEXT,
                True,
                [node],
            )
            cluster.roll(2, new)

            assert json.loads(cluster.cli("upgrade", "finalize", "--json"))["version"] == NEXT
            assert cluster.run_new_client(new) == f"{NEXT} Done()\n"
            assert cluster.request(GetClusterStatus()).settings.split_load == 123_456
            check_progress()

            cluster.stop(3)
            with pytest.raises(argosy.DirectoryError, match="cannot be rolled back"):
                argosy.open(cluster.directory / "n3", listen=cluster.addresses[2]).__enter__()
            with pytest.raises(argosy.NodeError, match="start this node with the newer release"):
                argosy.open(tmp_path / "joining", listen="127.0.0.1:0", join=cluster.address()).__enter__()
            cluster.restart(3)
            cluster.wait_healthy(3)
            check_progress()
            assert "cluster version" not in cluster.healthy_status()
            assert "differ" not in cluster.cli("check")

            db.backup(tmp_path / "backup", throttle=False)
            with pytest.raises(argosy.BackupError, match=f"the backup is of cluster version {NEXT}"):
                argosy.restore(tmp_path / "backup", tmp_path / "restored")


def test_embedded_directory_rises_when_the_next_release_opens_it(tmp_path, new):
    with argosy.open(tmp_path / "old") as db:
        assert db.cluster_version() == CURRENT
    program = f"""
import sys, argosy
with argosy.open(sys.argv[1]) as old, argosy.open(sys.argv[2]) as fresh:
    assert fresh.cluster_version() == {NEXT}
    while old.cluster_version() < {NEXT}:
        old["key"] = "value"
"""
    result = run_python(new, "-c", program, tmp_path / "old", tmp_path / "fresh")
    assert result.returncode == 0, result.stderr
    for name in ("old", "fresh"):
        with pytest.raises(argosy.DirectoryError, match="cannot be rolled back"):
            argosy.open(tmp_path / name).__enter__()


@pytest.mark.long
def test_node_stops_at_a_log_entry_of_the_next_release_and_that_release_continues(tmp_path, new):
    """The gate normally prevents this, so the program opens it by force, and dies with the entry only in the log."""
    program = """
import os, sys, argosy
from argosy.node.protocol.versions import VersionGate
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.ranges.placement.protocol.messages import SetSplitLoad
VersionGate.refusal = lambda self, message: None
with argosy.open(sys.argv[1]) as db:
    request = lambda message: db.runner.run(db._core.router.call_pd(message, 60.0))
    print(request(GetClusterStatus()).settings.split_load, flush=True)
    request(SetSplitLoad(77))
    os._exit(0)
"""
    with argosy.open(tmp_path) as db:
        db.runner.run(db._core.router.call_pd(HoldUpgrade(), 60.0))
    assert run_python(new, "-c", program, tmp_path).stdout == "0\n"
    result = run_python(ROOT, "-m", "argosy.cli", "start", "--data", tmp_path, "--listen", "127.0.0.1:0")
    assert result.returncode == 1 and "Traceback" not in result.stderr
    assert "a Raft log holds a command of a later release of Argosy (unknown tag 9441)" in result.stderr
    assert run_python(new, "-c", program, tmp_path).stdout == "77\n"
