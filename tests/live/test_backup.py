"""A backup of real processes under transfers, with a node killed halfway, and the compaction of that node."""

import threading
from contextlib import closing, suppress
from random import Random
from urllib.request import urlopen

import pytest

import argosy
from argosy import dbapi
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from argosy.bench.harness.processes import free_ports
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from tests.compat.cluster import Cluster

ACCOUNTS = [b"%s/account%d" % (prefix, number) for prefix in (b"a", b"z") for number in range(5)]
FILLER = [(b"m%03d" % number, bytes(100_000)) for number in range(40)]  # several pages between the accounts
QUERIES = ("SELECT * FROM items ORDER BY id", "SELECT id FROM items WHERE name = 'item 7'")


def transfer_until(stop, address, commits):
    def transfer(transaction):
        source, target = rng.sample(ACCOUNTS, 2)
        transaction[source], transaction[target] = (
            b"%d" % (int(transaction[source]) - 1),
            b"%d" % (int(transaction[target]) + 1),
        )

    rng = Random(1)
    with argosy.connect(address) as db:
        while not stop.is_set():
            with suppress(argosy.Aborted, argosy.Unavailable, argosy.OutcomeUnknown):
                commits.append(db.run(transfer))


def tables(target):
    with closing(dbapi.connect(target)) as connection:
        return [connection.execute(query).fetchall() for query in QUERIES]


@pytest.mark.long
def test_a_backup_under_transfers_survives_a_killed_node(tmp_path):
    stop, commits, killed = threading.Event(), [], []
    with ProcessCluster(str(tmp_path)) as cluster:
        cluster.start(3)
        cluster.split_at([b"m"], 60)
        address = cluster.address()
        with closing(dbapi.connect(address)) as connection:
            connection.execute("CREATE TABLE items (id SERIAL PRIMARY KEY, name TEXT UNIQUE)")
            connection.executemany("INSERT INTO items (name) VALUES (?)", [(f"item {each}",) for each in range(50)])
            connection.commit()
        expected_tables = tables(address)

        def kill_leader(stage, done, total):
            if done > 1 << 20 and not killed:
                count = len(commits)
                wait_for("more transfers", lambda: len(commits) > count + 5)
                killed.append(cluster.slot_of(wait_for("a leader", lambda: cluster.leaders()[-1])))
                cluster.kill(killed[0])

        with argosy.connect(address, timeout=30) as db:
            db.batch([*FILLER, *((each, b"100") for each in ACCOUNTS)])
            thread = threading.Thread(target=transfer_until, args=(stop, address, commits))
            thread.start()
            try:
                wait_for("a transfer", lambda: commits)
                backups = [db.backup(tmp_path / "backups", progress=kill_leader), db.backup(tmp_path / "backups")]
            finally:
                stop.set()
                thread.join()
            for backup in backups:
                path = tmp_path / f"restored{backup.number}"
                argosy.restore(tmp_path / "backups", path, backup=backup.number)
                with argosy.open(path) as restored, db.snapshot(backup.timestamp) as snapshot:
                    assert sum(map(int, restored.get_many(ACCOUNTS))) == 100 * len(ACCOUNTS)
                    assert dict(restored.scan()) == dict(snapshot.scan())
                assert tables(str(path)) == expected_tables

            assert not argosy.compact(cluster.directory / f"n{killed[0]}", retention_seconds=0).collected
            cluster.restart(killed[0])
            cluster.wait_healthy(3)
            cluster.kill(killed[0] % 3 + 1)  # Every write now needs the compacted node.
            wait_for("a write", lambda: db.run(lambda transaction: transaction.put("m", "") or True))
            assert sum(map(int, db.get_many(ACCOUNTS))) == 100 * len(ACCOUNTS)
            assert not cluster.request(GetClusterStatus()).quarantined


@pytest.mark.long
def test_a_node_follows_its_schedule_and_reports_it(tmp_path):
    (port,), destination = free_ports(1), tmp_path / "backups"

    def metric(name):
        with urlopen(f"http://127.0.0.1:{port}/metrics") as page:
            lines = page.read().decode().splitlines()
        return sum(float(line.split()[1]) for line in lines if line.startswith(f"argosy_backup_{name} "))

    destination.mkdir()
    (destination / "notes.txt").touch()
    with Cluster(tmp_path) as cluster:
        cluster.start(1, f"--backup-to={destination}", "--backup-every=1s", f"--http=127.0.0.1:{port}")
        wait_for("a failure", lambda: metric("failures_total"))
        assert (metric("timestamp_seconds"), metric("interval_seconds")) == (0, 1)
        with argosy.connect(cluster.address) as db:
            db["key"] = "value"
        (destination / "notes.txt").unlink()
        reported = wait_for("a backup", lambda: metric("timestamp_seconds"))
        assert cluster.stop(1) == [0]
    assert reported in [int(each.time.timestamp()) for each in argosy.list_backups(destination)]
    assert "use a new or empty directory" in (tmp_path / "1.log").read_text()
    argosy.restore(destination, tmp_path / "restored")
    with argosy.open(tmp_path / "restored") as db:
        assert db["key"] == b"value"
