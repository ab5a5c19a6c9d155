"""The division of a memory budget among the processes of a node.

The budget covers the anonymous memory of all those processes. It does not cover the pages of files, such as LMDB's,
because the kernel reclaims them. Each part of a node has a *scale*: the fraction of their default sizes that its
buffers and caches get. A part's memory grows with its scale from a measured minimum, which a stress test checks.
"""

from collections.abc import Collection
from typing import Final, NamedTuple

MIB: Final = 1 << 20
SCALE_MIN: Final = 1 / 32
BUDGET_MIN: Final = 512 * MIB  # At any scale, a store holds many copies of a value of 16 MiB while it replicates that.
CGROUP_SHARE: Final = 0.75  # The rest of a container's memory is for the page cache and for sockets.


class _Part(NamedTuple):
    """The MiB that a part needs at SCALE_MIN and at its default sizes."""

    least: int
    most: int


_STORE: Final = _Part(256, 4096)  # the node's own process, its writer, and the process that exports snapshots
_PART_BY_PROTOCOL: Final = {"pg": _Part(208, 2048), "etcd": _Part(64, 768)}
_MAIN_GATEWAY: Final = _Part(48, 48)  # the process that serves HTTP and etcd's API
_BACKUPS: Final = _Part(160, 160)  # the process of --backup-to, while it takes a backup
_SUPERVISOR: Final = _Part(32, 32)


class MemoryBudget(NamedTuple):
    """A budget in bytes, the smallest one for the same node, and the scale of all its parts."""

    total: int
    least: int
    scale: float


def divide_budget(total: int, cores: int, protocols: Collection[str]) -> MemoryBudget:
    """Return the budget of a node that serves these protocols."""
    parts = [_STORE] * cores
    parts += [_PART_BY_PROTOCOL["pg"]] * cores * ("pg" in protocols)
    parts += [_PART_BY_PROTOCOL["etcd"]] * ("etcd" in protocols)
    parts += [_MAIN_GATEWAY] * ("etcd" in protocols or "http" in protocols)
    parts += [_BACKUPS] * ("backups" in protocols)
    parts += [_SUPERVISOR] * (cores > 1)
    least, most = (MIB * sum(column) for column in zip(*parts, strict=True))
    fraction = min(max(total - least, 0) / (most - least), 1.0)
    return MemoryBudget(total, max(least, BUDGET_MIN), SCALE_MIN + fraction * (1 - SCALE_MIN))
