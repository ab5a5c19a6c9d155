"""Timestamp relays on real processes with TLS."""

import os
import signal
from itertools import count
from pathlib import Path

import pytest

import argosy
from argosy.bench.harness.cluster import ProcessCluster, wait_for
from tests.live.tls_support import cert

KEYS = [bytes([each]) for each in b"abcdefghijkl"]


class TlsCluster(ProcessCluster):
    def _spawn(self, slot, extra_args):
        return super()._spawn(slot, [*extra_args, "--tls-dir", self.tls_dir])


@pytest.mark.long
def test_reads_see_earlier_writes_while_relays_freeze_and_die(tmp_path, monkeypatch):
    relays = tmp_path / "relays"
    relays.mkdir()
    monkeypatch.setenv("RELAY_FOLDER", str(relays))
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).with_name("relay_site")), prepend=os.pathsep)
    values = (b"%d" % each for each in count())

    def find_relay(db, failed=0):
        def write_and_look():
            for key in KEYS:
                value = next(values)
                db[key] = value
                assert dict(db.scan())[key] == value  # Another range's leader fetches the timestamp of the scan.
            return {int(each.name) for each in relays.iterdir()} - {failed}

        for each in relays.iterdir():
            each.unlink()
        return min(wait_for("a relay", write_and_look))

    with TlsCluster() as cluster:
        cluster.tls_dir = str(tmp_path / "tls")
        cert("ca", str(tmp_path / "ca"))
        for kind in ("node", "client"):
            cert(kind, cluster.tls_dir, "--authority", str(tmp_path / "ca"))
        cluster.start_settled(4, KEYS[1:])
        with argosy.connect(cluster.address(), tls_dir=cluster.tls_dir, timeout=60.0) as db:
            for failure in (signal.SIGSTOP, signal.SIGKILL):
                cluster.wait_healthy(4)
                relay = find_relay(db)
                process = cluster.processes[cluster.slot_of(relay) - 1]
                process.send_signal(failure)
                find_relay(db, failed=relay)
                process.send_signal(signal.SIGCONT)
