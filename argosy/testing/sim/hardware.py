"""The lasting differences between simulated machines. They are no faults, so healing a cluster keeps them."""

from dataclasses import dataclass
from random import Random

from argosy.testing.sim.disk import DISK_CAPACITY_BYTES


@dataclass(frozen=True, slots=True)
class Hardware:
    """A node's disk and network.

    `filler_bytes` stands for stored data that a workload has no time to write. `link_seconds` is added to each frame
    that the node sends or receives. A `bytes_per_second` of 0 means no limit.
    """

    disk_bytes: int = DISK_CAPACITY_BYTES
    filler_bytes: int = 0
    sync_factor: float = 1.0
    link_seconds: float = 0.0
    bytes_per_second: float = 0.0


def random_hardware(seed: int, node: int) -> Hardware:
    """Return the hardware of a node. It is never so slow that the node is sick, or so full that it refuses writes."""
    rng = Random(f"hardware of {node} in {seed}")
    disk_bytes = rng.choice((8, 16, 32, 1024)) << 30
    return Hardware(
        disk_bytes=disk_bytes,
        filler_bytes=int(disk_bytes * rng.choices((0.0, 0.75, 0.9), (10, 1, 1))[0]),
        sync_factor=rng.choice((0.5, 1.0, 1.0, 4.0)),
        link_seconds=rng.choice((0.0, 0.0, 0.0005, 0.003)),
        bytes_per_second=rng.choice((0.0, 0.0, 0.0, 0.0, 125e6, 12.5e6)),
    )
