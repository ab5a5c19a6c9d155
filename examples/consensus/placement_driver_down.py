"""With the placement driver stopped, the ranges go on, but whatever needs a new timestamp waits.

The placement driver is a Raft group of its own. It hands out timestamps, and decides on splits and moves.
"""

from collections.abc import Callable

import argosy
import argosy.testing
from argosy.node.protocol.messages import Done
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.admin import MoveReplica
from argosy.ranges.placement.protocol.messages import SetPdVoters
from examples.consensus.claims import claim

RANGE = 1  # the group id of a new cluster's only range


def works(description: str, action: Callable[[], object]) -> bool:
    """Try an action, and print whether it finished or gave up."""
    started = cluster.now
    try:
        action()
    except argosy.Unavailable, argosy.OutcomeUnknown:
        print(f"  waits  {description} (gave up after {cluster.now - started:.0f} s)")
        return False
    print(f"  works  {description}")
    return True


def read_at(timestamp: int) -> None:
    """Read from a snapshot of the past."""
    with db.snapshot(at=timestamp) as past:
        assert past.get("color") == b"red"


with argosy.testing.cluster(nodes=6, seed=1) as cluster:
    db = cluster.database
    with db.transaction() as first:
        first.put("color", "red")
    db.put("size", "small")

    # These internal interfaces shrink the placement driver from five nodes to three, and move the data off them.
    db.runner.run(db.router.call_pd(SetPdVoters(3), 10))
    cluster.run_for(10)
    descriptor = db.runner.run(db.router.locate(USER_SPACE, 10))
    assert descriptor is not None
    holders = {each.node for each in descriptor.replicas}
    pd_nodes = sorted(db.router.range_cache.pd_nodes)
    other_nodes = [node for node in cluster.nodes if node not in pd_nodes]
    for source, target in zip(holders - set(other_nodes), set(other_nodes) - holders, strict=True):
        while type(db.runner.run(db.router.call_pd(MoveReplica(RANGE, source, target), 10))) is not Done:
            cluster.run_for(1)
    db.get("color")
    print(f"The placement driver is on nodes {pd_nodes}, and the data on nodes {other_nodes}.")

    with db.transaction() as tx:
        tx.get("color")
        for node in pd_nodes:
            cluster.crash(node)
        print("All nodes of the placement driver crash, with one transaction open.")
        goes_on = [works("a read in the open transaction", lambda: tx.get("size"))]
        tx.put("shape", "round")
    print("  works  the commit of that transaction")
    goes_on.append(works("a snapshot at a known timestamp", lambda: read_at(first.timestamp)))
    leader = cluster.leader("color")
    assert leader is not None
    cluster.crash(leader)
    cluster.run_for(5)
    print(f"  works  an election: node {leader} crashed, and node {cluster.leader('color')} leads the range")
    goes_on.append(works("a get, which needs no timestamp", lambda: db.get("color")))
    claim(
        "consensus, gets, and work that has its timestamp go on", all(goes_on) and cluster.leader("color") is not None
    )

    waiting = [
        works("a put", lambda: db.put("size", "large")),
        works("a split", lambda: cluster.split("m")),
    ]
    claim("new transactions and changes of placement wait", not any(waiting))

    for node in pd_nodes[:2]:
        cluster.restart(node)
    print("Two of its three nodes restart.")
    claim("a majority of the placement driver is enough, and nothing was lost", db.get("shape") == b"round")
