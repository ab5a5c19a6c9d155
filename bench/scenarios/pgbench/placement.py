"""Divides pgbench's tables into ranges before the first run, so that no run meets a split."""

from argosy.bench.harness.cluster import CLUSTER_SETTINGS, wait_for
from argosy.bench.scenarios.pgbench.cluster import PostgresCluster
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.messages import NEW_CLUSTER_SETTINGS, SetSettings
from argosy.sql.storage.key_encoding import PRIMARY_INDEX_ID, encode_value, index_prefix

ACCOUNTS_PER_BRANCH = 100_000
SETTLE_SECONDS_MAX = 600.0


def settle(cluster: PostgresCluster, scale: int) -> None:
    """Let the loaded ranges split by size, turn further splits off, and wait until nothing moves.

    On several nodes, each table also gets a range, and so do the accounts of each branch.
    """
    nodes = len(cluster.processes)
    size_max = NEW_CLUSTER_SETTINGS.split_bytes
    wait_for("the splits by size", lambda: all(each.size <= size_max for each in cluster.ranges()), SETTLE_SECONDS_MAX)
    cluster.request(SetSettings(CLUSTER_SETTINGS.replace(merge_bytes=0)))
    if nodes > 1:
        starts = {table.name: index_prefix(table.storage_id, PRIMARY_INDEX_ID) for table in cluster.tables()}
        first_accounts = [branch * ACCOUNTS_PER_BRANCH + 1 for branch in range(1, scale)]
        branches = [starts["pgbench_accounts"] + encode_value(account) for account in first_accounts]
        cluster.split_at(sorted([*starts.values(), *branches]), SETTLE_SECONDS_MAX, key_space=SQL_SPACE)
    cluster.wait_healthy(nodes, SETTLE_SECONDS_MAX)
    cluster.wait_settled(len(cluster.leaders()), SETTLE_SECONDS_MAX)
