"""What the tests of contention do to a simulated cluster."""

from argosy.node.protocol.messages import TransferLeader


async def move_leader(cluster, key, away_from=None):
    await cluster.database.get(key)
    router, target = cluster.database._core.router, cluster.leader(away_from or key) % 3 + 1
    while cluster.leader(key) != target:
        await cluster.database._runner.run(router.call(b"\x10" + key.encode(), TransferLeader(target), 5.0))
        await cluster.run_for(0.05)
