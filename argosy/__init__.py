"""Argosy: a distributed, transactional, ordered key-value database.

    import argosy

    with argosy.open("dir") as db:                      # one node in this process, with the sync API
        db[b"fruit"] = b"apple"

    async with argosy.connect("10.0.0.1:4480") as db:   # a client of a cluster, with the async API
        await db.put(b"fruit", b"pear")

`with` returns a `Database` and `async with` an `AsyncDatabase`. Both have the same methods. Keys and values are
bytes, and text is encoded as UTF-8. A valid operation can fail in three ways:

- `Aborted`: the transaction did not commit, and can be retried.
- `OutcomeUnknown`: the transaction may have committed. `db.outcome(error.ticket)` tells whether it has.
- `Unavailable`: the cluster did not respond in time, and nothing was written.

A `NodeError` means that a database could not be opened, or that its node has stopped. `ArgosyError` is the base class
of all of these.

`db.mapping(name)` stores Python objects instead of bytes. `pack` and `unpack` are the encoding of its keys.
"""

import sys
from importlib import import_module
from typing import TYPE_CHECKING

if sys.platform == "win32":
    raise ImportError("argosy does not run on Windows: it needs POSIX file locks and signals; use Linux, such as WSL 2")

if not __debug__:
    from argosy.loading import keep_assertions

    keep_assertions(__path__)

if TYPE_CHECKING:
    from argosy.api.asynchronous import AsyncDatabase, AsyncTransaction
    from argosy.api.cluster_info import ClusterStatus, NodeInfo, RangeInfo
    from argosy.api.coordination.leases import AsyncLease, Lease, LeaseInfo
    from argosy.api.coordination.recipes.barriers import AsyncBarrier, Barrier
    from argosy.api.coordination.recipes.checks import Http, Tcp
    from argosy.api.coordination.recipes.elections import AsyncElection, Election
    from argosy.api.coordination.recipes.locks import AsyncLock, AsyncTerm, Lock, Term
    from argosy.api.coordination.recipes.queues import AsyncClaimedItem, AsyncQueue, ClaimedItem, Queue
    from argosy.api.coordination.recipes.services import AsyncRegistration, Registration
    from argosy.api.coordination.table_watch import AsyncTableWatch, TableWatch
    from argosy.api.coordination.watch import AsyncWatch, Watch
    from argosy.api.decorator import transactional
    from argosy.api.mapping.asynchronous import AsyncObjectMapping
    from argosy.api.mapping.sync import ObjectMapping
    from argosy.api.mapping.watch import AsyncMappingWatch, MappingBatch, MappingChange, MappingWatch
    from argosy.api.placement import PlacementInfo
    from argosy.api.sync import Database, Transaction
    from argosy.backup.copies.job import CopyInfo
    from argosy.backup.manifest import BackupError, BackupInfo
    from argosy.backup.restore import RestoreInfo
    from argosy.backup.verify import list_backups, verify_backup
    from argosy.node.base.errors import (
        AddressError,
        ArgosyError,
        ClusterTooOld,
        CorruptionError,
        DirectoryError,
        DirectoryInUse,
        DiskError,
        NodeError,
        PermissionDenied,
    )
    from argosy.runtime.entry import connect, open
    from argosy.runtime.offline.compact import CompactInfo, compact
    from argosy.runtime.offline.restore import restore
    from argosy.sql.watch.changes import RowChange, TableBatch
    from argosy.txn.protocol.errors import (
        Aborted,
        BadInput,
        BadType,
        Deadlock,
        DecodeError,
        HistoryCollected,
        InternalError,
        LeaseExpired,
        LockLost,
        LockTimeout,
        NotACounter,
        OutcomeUnknown,
        OutOfBounds,
        Unavailable,
        VersionMismatch,
    )
    from argosy.txn.protocol.mapping_keys import pack, unpack
    from argosy.txn.recipes.election import Leader
    from argosy.txn.recipes.queue import QueueItem
    from argosy.txn.recipes.queue_inspection import QueueEntry
    from argosy.txn.recipes.registry import ServiceInstance
    from argosy.txn.tracing.recording import TracedRequest
    from argosy.txn.tracing.trace import Trace
    from argosy.txn.watch.buffer import Batch, Change

    __version__: str

__all__ = [
    "Aborted",
    "AddressError",
    "ArgosyError",
    "AsyncBarrier",
    "AsyncClaimedItem",
    "AsyncDatabase",
    "AsyncElection",
    "AsyncLease",
    "AsyncLock",
    "AsyncMappingWatch",
    "AsyncObjectMapping",
    "AsyncQueue",
    "AsyncRegistration",
    "AsyncTableWatch",
    "AsyncTerm",
    "AsyncTransaction",
    "AsyncWatch",
    "BackupError",
    "BackupInfo",
    "BadInput",
    "BadType",
    "Barrier",
    "Batch",
    "Change",
    "ClaimedItem",
    "ClusterStatus",
    "ClusterTooOld",
    "CompactInfo",
    "CopyInfo",
    "CorruptionError",
    "Database",
    "Deadlock",
    "DecodeError",
    "DirectoryError",
    "DirectoryInUse",
    "DiskError",
    "Election",
    "HistoryCollected",
    "Http",
    "InternalError",
    "Leader",
    "Lease",
    "LeaseExpired",
    "LeaseInfo",
    "Lock",
    "LockLost",
    "LockTimeout",
    "MappingBatch",
    "MappingChange",
    "MappingWatch",
    "NodeError",
    "NodeInfo",
    "NotACounter",
    "ObjectMapping",
    "OutOfBounds",
    "OutcomeUnknown",
    "PermissionDenied",
    "PlacementInfo",
    "Queue",
    "QueueEntry",
    "QueueItem",
    "RangeInfo",
    "Registration",
    "RestoreInfo",
    "RowChange",
    "ServiceInstance",
    "TableBatch",
    "TableWatch",
    "Tcp",
    "Term",
    "Trace",
    "TracedRequest",
    "Transaction",
    "Unavailable",
    "VersionMismatch",
    "Watch",
    "compact",
    "connect",
    "list_backups",
    "open",
    "pack",
    "restore",
    "transactional",
    "unpack",
    "verify_backup",
]

# This module runs before every other one, also in a node's helper processes, which do not need the client API.
# The public names are therefore imported on first use.
_EXPORTS = {
    "argosy.api.sync": ("Database", "Transaction"),
    "argosy.node.base.errors": (
        "AddressError",
        "ArgosyError",
        "ClusterTooOld",
        "CorruptionError",
        "DirectoryError",
        "DirectoryInUse",
        "DiskError",
        "NodeError",
        "PermissionDenied",
    ),
    "argosy.runtime.entry": ("connect", "open"),
    "argosy.txn.protocol.errors": (
        "Aborted",
        "BadInput",
        "BadType",
        "Deadlock",
        "DecodeError",
        "HistoryCollected",
        "InternalError",
        "LeaseExpired",
        "LockLost",
        "LockTimeout",
        "NotACounter",
        "OutOfBounds",
        "OutcomeUnknown",
        "Unavailable",
        "VersionMismatch",
    ),
}
# Each of these modules is imported only for its own names, because some of them load SQL or the code for backups.
_FEATURE_EXPORTS = {
    "argosy.api.asynchronous": ("AsyncDatabase", "AsyncTransaction"),
    "argosy.api.decorator": ("transactional",),
    "argosy.api.mapping.asynchronous": ("AsyncObjectMapping",),
    "argosy.txn.protocol.mapping_keys": ("pack", "unpack"),
    "argosy.api.mapping.sync": ("ObjectMapping",),
    "argosy.api.cluster_info": ("ClusterStatus", "NodeInfo", "RangeInfo"),
    "argosy.api.placement": ("PlacementInfo",),
    "argosy.api.coordination.leases": ("AsyncLease", "Lease", "LeaseInfo"),
    "argosy.api.coordination.watch": ("AsyncWatch", "Watch"),
    "argosy.api.mapping.watch": ("AsyncMappingWatch", "MappingBatch", "MappingChange", "MappingWatch"),
    "argosy.api.coordination.table_watch": ("AsyncTableWatch", "TableWatch"),
    "argosy.sql.watch.changes": ("RowChange", "TableBatch"),
    "argosy.txn.watch.buffer": ("Batch", "Change"),
    "argosy.api.coordination.recipes.barriers": ("AsyncBarrier", "Barrier"),
    "argosy.api.coordination.recipes.checks": ("Http", "Tcp"),
    "argosy.api.coordination.recipes.elections": ("AsyncElection", "Election"),
    "argosy.api.coordination.recipes.locks": ("AsyncLock", "AsyncTerm", "Lock", "Term"),
    "argosy.api.coordination.recipes.queues": ("AsyncClaimedItem", "AsyncQueue", "ClaimedItem", "Queue"),
    "argosy.api.coordination.recipes.services": ("AsyncRegistration", "Registration"),
    "argosy.backup.manifest": ("BackupError", "BackupInfo"),
    "argosy.backup.copies.job": ("CopyInfo",),
    "argosy.backup.restore": ("RestoreInfo",),
    "argosy.backup.verify": ("list_backups", "verify_backup"),
    "argosy.runtime.offline.compact": ("CompactInfo", "compact"),
    "argosy.runtime.offline.restore": ("restore",),
    "argosy.txn.recipes.election": ("Leader",),
    "argosy.txn.recipes.queue": ("QueueItem",),
    "argosy.txn.recipes.queue_inspection": ("QueueEntry",),
    "argosy.txn.recipes.registry": ("ServiceInstance",),
    "argosy.txn.tracing.recording": ("TracedRequest",),
    "argosy.txn.tracing.trace": ("Trace",),
}

if not TYPE_CHECKING:  # A type checker would accept any name if it saw `__getattr__`.

    def __getattr__(name: str) -> object:
        if name == "__version__":
            return globals().setdefault(name, import_module("argosy.node.base.version").find_version())
        if name not in __all__:
            raise AttributeError(f"module 'argosy' has no attribute {name!r}")
        for module, names in _FEATURE_EXPORTS.items():
            if name in names:
                return globals().setdefault(name, getattr(import_module(module), name))
        from argosy.node.base.imports import import_tree

        # All other names are loaded together, so that a later `except argosy.Aborted` never has to import anything.
        for module, names in _EXPORTS.items():
            globals().update({each: getattr(import_tree(module), each) for each in names})
        return globals()[name]

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__, "__version__"})
