"""Real nodes serve gets to new clients while the placement driver has no quorum, for `--outage-seconds`."""

import json
import time
from itertools import combinations, cycle

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import CLUSTER_SETTINGS, SETTLE_SECONDS_MAX, ProcessCluster, wait_for
from argosy.cli import main
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from tests.live.tls_support import cert

NODES = 6
KEYS = [b"key %d" % number for number in range(8)]
PAUSE_SECONDS = 0.5  # between two clients


def start_with_spread_replicas(cluster):
    """Wait for the moves that follow the splits, because a range that is moving needs two majorities."""

    def nodes_with_replicas():
        members = [each.descriptor.replicas for each in cluster.ranges()]
        return {replica.node for each in members for replica in each} if set(map(len, members)) == {3} else ()

    cluster.start(NODES, CLUSTER_SETTINGS)
    cluster.split_at(KEYS[1:], SETTLE_SECONDS_MAX)
    wait_for("a replica on every node", lambda: len(nodes_with_replicas()) == NODES)
    cluster.wait_settled(len(KEYS))
    cluster.wait_healthy(NODES)


def keys_with_quorum(ranges, lost):
    kept = [each for each in ranges if sum(replica.node not in lost for replica in each.replicas) >= 2]
    return [key for key in KEYS if any(each.start <= USER_SPACE + key < each.end for each in kept)]


def status_of(address, tls_dir):
    options = ["--tls-dir", tls_dir] if tls_dir else []
    result = CliRunner().invoke(main, ["status", "--json", "--connect", address, *options])
    return json.loads(result.stdout or "{}")


def restart_with_tls(cluster):
    """Return a directory with a certificate for the nodes, and one for clients."""
    authority, tls_dir = str(cluster.directory / "ca"), str(cluster.directory / "tls")
    cert("ca", authority)
    for kind in ("node", "client"):
        cert(kind, tls_dir, "--authority", authority)
    for slot in range(1, NODES + 1):
        cluster.kill(slot)
        cluster.restart(slot, "--tls-dir", tls_dir)
    wait_for("a healthy cluster", lambda: status_of(cluster.address(), tls_dir).get("healthy"))
    return tls_dir


def get_with_new_clients(cluster, tls_dir, keys, seconds):
    """Connect through each running node in turn, at least once, and get all keys each time."""
    addresses = cluster.live_addresses()
    deadline = time.monotonic() + seconds
    for count, address in enumerate(cycle(addresses), 1):
        with argosy.connect(address, tls_dir=tls_dir, timeout=30) as db:
            assert [db.get(key) for key in keys] == keys
        if count >= len(addresses) and time.monotonic() >= deadline:
            print(f"{count} new clients got the keys of {len(keys)} ranges")
            return
        time.sleep(PAUSE_SECONDS)


@pytest.mark.long
@pytest.mark.parametrize("transport", ["tcp", "tls"])
def test_gets_continue_and_writes_resume(tmp_path, pytestconfig, transport):
    with ProcessCluster(str(tmp_path)) as cluster:
        start_with_spread_replicas(cluster)
        with argosy.connect(cluster.address()) as db:
            for key in KEYS:
                db.put(key, key)
        members = cluster.request(GetClusterStatus()).pd_members
        assert len(members) == 5
        ranges = [each.descriptor for each in cluster.ranges()]
        lost = max(combinations(members, 3), key=lambda nodes: len(keys_with_quorum(ranges, nodes)))
        keys = keys_with_quorum(ranges, lost)
        lost_slots = [cluster.slot_of(node) for node in lost]
        restarted_slot = cluster.slot_of(next(node for node in range(1, NODES + 1) if node not in members))
        tls_dir = restart_with_tls(cluster) if transport == "tls" else None
        options = ["--tls-dir", tls_dir] if tls_dir else []

        for slot in (*lost_slots, restarted_slot):
            cluster.kill(slot)
        cluster.restart(restarted_slot, *options)
        get_with_new_clients(cluster, tls_dir, keys, pytestconfig.getoption("--outage-seconds"))
        wait_for("the status", lambda: status_of(cluster.address(), tls_dir).get("silent") == list(lost))

        with argosy.connect(cluster.address(), tls_dir=tls_dir, timeout=5) as db:
            with pytest.raises(argosy.Unavailable, match="placement driver"):
                db.put(keys[0], "refused")
            assert db.get(keys[0]) == keys[0]
            for slot in lost_slots:
                cluster.restart(slot, *options)
            wait_for("a healthy cluster", lambda: status_of(cluster.address(), tls_dir).get("healthy"))
            for key in KEYS:
                db.put(key, "new")
            assert db.get_many(KEYS) == [b"new"] * len(KEYS)
