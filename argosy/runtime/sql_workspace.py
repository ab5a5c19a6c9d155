"""The temporary files and memory limits of a SQL engine in a real process."""

import os
import resource
from functools import cache

from argosy.node.base.scratch import open_temporary_file
from argosy.runtime.memory.limits import cgroup_limit, machine_memory
from argosy.sql.base.cache import scale_caches
from argosy.sql.base.limits import OPERATOR_MEMORY_MAX, SPILL_BYTES_MAX, TOTAL_MEMORY_MAX
from argosy.sql.base.memory import MemoryPool
from argosy.sql.executor.spill.workspace import Workspace
from argosy.txn.protocol.errors import BadInput

MEMORY_SHARE = 0.25  # of what the process may use; the estimates leave out Python itself, caches and buffers


def system_workspace(processes: int = 1, memory_scale: float = 1.0) -> Workspace:
    """Return a workspace that spills to the temporary directory, with the limits that the environment sets.

    All workspaces of the process share one budget. Its default leaves room for this many `processes` on the machine.
    A `memory_scale` lowers that default, and the size of the process's caches.
    Raises BadInput if a limit is not a number.
    """
    disk_limit, operator_limit = _mebibytes("ARGOSY_SQL_TEMP_MB", 0), _mebibytes("ARGOSY_SQL_MEMORY_MB", 1)
    share = int(_available_memory() * MEMORY_SHARE) // processes
    default_total = max(min(int(TOTAL_MEMORY_MAX * memory_scale), share), 4 * (operator_limit or 0))
    workspace = Workspace(
        open_temporary_file,
        operator_limit or OPERATOR_MEMORY_MAX,
        SPILL_BYTES_MAX if disk_limit is None else disk_limit,
        _process_pool(_mebibytes("ARGOSY_SQL_TOTAL_MEMORY_MB", 1) or default_total),
    )
    if memory_scale < 1:
        scale_caches(memory_scale)
        workspace.held_limit = workspace.pool.limit
    return workspace


_process_pool = cache(MemoryPool)


def _available_memory() -> int:
    """Return the lowest of the machine's memory, the process's resource limits, and those of its control groups."""
    limits = [machine_memory(), cgroup_limit() or 0]
    limits += [resource.getrlimit(each)[0] for each in (resource.RLIMIT_DATA, resource.RLIMIT_AS)]
    return min(each for each in limits if each > 0)


def _mebibytes(name: str, least: int) -> int | None:
    text = os.environ.get(name, "").strip()
    if not text:
        return None
    if not (text.isascii() and text.isdigit() and len(text) < 12 and int(text) >= least):
        raise BadInput(f"{name} must be a whole number of MiB, at least {least}, not {text[:40]!r}")
    return int(text) << 20
