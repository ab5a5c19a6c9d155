"""What goes wrong with a simulated node's disk: slow, stalled, full, broken, rotten.

Owns what each of these faults does, and for how long. Does not own when they come (faults.py) nor what a disk is
(disk.py). Read next: argosy/testing/sim/disk.py.
"""

from argosy.node.base.config import FREE_BYTES_MIN
from argosy.testing.faults.context import FaultContext
from argosy.testing.sim.disk import DISK_CAPACITY_BYTES

SLOW_SECONDS = (0.5, 4.0)
SLOW_FACTOR = (5.0, 60.0)
STALL_SECONDS = (1.0, 8.0)
FULL_SECONDS = (0.5, 6.0)
CORRUPTION_DETECTION_SECONDS = (0.0, 4.0)  # from a bit that changed to the read that finds it


def slow_disk(context: FaultContext) -> str:
    """All that a node writes takes longer."""
    node = context.rng.choice(context.cluster.live_nodes())
    node.disk_latency_factor = factor = context.rng.uniform(*SLOW_FACTOR)

    def stop() -> None:
        node.disk_latency_factor = 1.0

    return f"{node}, {factor:.0f} times as slow for {context.after(SLOW_SECONDS, stop):.2f} s"


def stall_disk(context: FaultContext) -> str:
    """The next sync of a journal takes seconds."""
    node = context.rng.choice(context.cluster.live_nodes())
    node.stall_seconds = context.rng.uniform(*STALL_SECONDS)
    return f"the next sync of {node} takes {node.stall_seconds:.2f} s"


def full_disk(context: FaultContext) -> str:
    """Nothing is left for writes, or so little that the node takes no more commands."""
    node = context.rng.choice(context.cluster.live_nodes())
    node.disk.free_bytes = context.rng.choice((0, FREE_BYTES_MIN - 1))

    def stop() -> None:
        node.disk.free_bytes = DISK_CAPACITY_BYTES

    return f"{node} has {node.disk.free_bytes:,} bytes left for {context.after(FULL_SECONDS, stop):.2f} s"


def fail_disk_write(context: FaultContext) -> str:
    """The next write of a journal fails, or the next commit of a state: the node stops, and comes back."""
    node = context.rng.choice(context.cluster.live_nodes())
    node.disk.failing_operation = context.rng.choice(("write", "sync", "commit"))
    return f"{node} fails at its next {node.disk.failing_operation}"


def corrupt_disk(context: FaultContext) -> str:
    """A bit of what is stored changes. The node stops when it finds that.

    With a corrupt row it starts again and quarantines the replica. With a corrupt log, or with real files, it is lost.

    Until then it may become a voter of any group: so not while one of them still counts a node that is dead.
    """
    node = context.pick_expendable_node(min_survivors=2)
    if node is None or context.cluster.has_dead_member():
        return ""
    location = node.corrupt_disk(context.rng.randrange)
    node.has_latent_corruption = bool(location)
    if not node.up:  # its files are real
        node.restart()
    if not location:
        return ""

    def find() -> None:
        if node.up:
            node.crash()
            node.restart()

    context.after(CORRUPTION_DETECTION_SECONDS, find)
    return f"{node} has a changed bit in {location}"


FAULTS = {
    "slow disk": (3, slow_disk),
    "stall disk": (3, stall_disk),
    "full disk": (2, full_disk),
    "broken disk": (3, fail_disk_write),
    "rotten disk": (1, corrupt_disk),
}
