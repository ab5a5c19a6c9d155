"""Disk faults: slow, stalled, full, failing and corrupt disks."""

from argosy.node.base.config import FREE_BYTES_MIN
from argosy.testing.sim.disk import DISK_CAPACITY_BYTES
from tests.simulator.injectors.context import FaultContext

SLOW_SECONDS = (0.5, 4.0)
SLOW_FACTOR = (5.0, 60.0)
READ_SECONDS = 0.002  # before the factor
EVICTION_SECONDS = 0.3
STALL_SECONDS = (1.0, 8.0)
FULL_SECONDS = (0.5, 6.0)
CORRUPTION_DETECTION_SECONDS = (0.0, 4.0)  # from a bit flip to the restart that detects it


def slow_disk(context: FaultContext) -> str:
    """Slow down the disk of one node for a while, and keep dropping its rows from the page cache."""
    node = context.rng.choice(context.cluster.live_nodes())
    node.disk_latency_factor = factor = context.rng.uniform(*SLOW_FACTOR)

    def evict() -> None:
        if node.disk_latency_factor == factor:
            node.evict_pages(READ_SECONDS * factor)
            node.world.call_later(EVICTION_SECONDS, evict)

    def stop() -> None:
        node.disk_latency_factor = 1.0
        node.end_slow_reads()

    node.first_pass_steps = 1
    evict()
    return f"{node} is {factor:.0f} times slower for {context.after(SLOW_SECONDS, stop):.2f} s"


def stall_disk(context: FaultContext) -> str:
    """Make the next log sync of one node take seconds."""
    node = context.rng.choice(context.cluster.live_nodes())
    node.stall_seconds = context.rng.uniform(*STALL_SECONDS)
    return f"the next sync of {node} takes {node.stall_seconds:.2f} s"


def full_disk(context: FaultContext) -> str:
    """Leave one node with no free space, or with so little that it rejects new commands."""
    node = context.rng.choice(context.cluster.live_nodes())
    node.disk.free_bytes = context.rng.choice((0, FREE_BYTES_MIN - 1))

    def stop() -> None:
        node.disk.free_bytes = DISK_CAPACITY_BYTES

    return f"{node} has {node.disk.free_bytes:,} bytes left for {context.after(FULL_SECONDS, stop):.2f} s"


def fail_disk_write(context: FaultContext) -> str:
    """Fail the next log write, log sync or state commit of one node, which then stops and restarts."""
    node = context.rng.choice(context.cluster.live_nodes())
    node.disk.failing_operation = context.rng.choice(("write", "sync", "commit"))
    return f"{node} fails at its next {node.disk.failing_operation}"


def corrupt_disk(context: FaultContext) -> str:
    """Flip one stored bit on a node, and restart the node later so that it detects the corruption.

    With a corrupt row, the node quarantines the replica. With a corrupt log, or with real files, the node is lost.

    Until then the node may become a voter of any group, so the fault is skipped while a group has a dead member.
    """
    node = context.pick_expendable_node(min_survivors=2)
    if node is None or context.cluster.has_dead_member():
        return ""
    location = node.corrupt_disk(context.rng.randrange)
    node.has_latent_corruption = bool(location)
    if not node.up:  # With real files, corrupting the disk stopped the node.
        node.restart()
    if not location:
        return ""

    def detect() -> None:
        if node.up:
            node.crash()
            node.restart()

    context.after(CORRUPTION_DETECTION_SECONDS, detect)
    return f"{node} has a flipped bit in {location}"


FAULTS = {
    "slow disk": (3, slow_disk),
    "stall disk": (3, stall_disk),
    "full disk": (2, full_disk),
    "broken disk": (3, fail_disk_write),
    "rotten disk": (1, corrupt_disk),
}
