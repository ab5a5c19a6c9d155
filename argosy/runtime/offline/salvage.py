"""The last step in the salvage of a single node whose Raft log and state store do not match.

The state store may hold rows of another directory, including those of its placement driver. The recorded incarnation
can then be above that of the node, and the oracle below the timestamps of the store's own rows.
"""

from collections.abc import Mapping
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Final

from argosy.api.backup_methods import TIMESTAMP_GAP
from argosy.backup.export import call_pd
from argosy.node.base.pinned_path import pinned
from argosy.node.raft.messages import EntryId
from argosy.node.storage.disk.data_dir import open_stopped_data_dir
from argosy.node.storage.recovery import open_stopped_node, restart_logs
from argosy.ranges.placement.metadata.format import CatalogStorage
from argosy.ranges.placement.protocol.backup import RESTORE_FLOOR_MAX, SetRestoreMarker
from argosy.ranges.placement.recovery.quarantine import affected_groups
from argosy.runtime.embedded import open_blocking
from argosy.runtime.local_node import NodeOptions
from argosy.runtime.offline.restore import TIMEOUT_SECONDS
from argosy.txn.protocol.config import NO_COLLECTION

SALVAGE_GAP: Final = 100 * TIMESTAMP_GAP  # The rows may have been through many restores, each of which adds a gap.


def continue_without_logs(copy: Path, bases: Mapping[int, EntryId]) -> None:
    """Make a salvaged copy start from its state store. `bases` has the groups whose logs are discarded."""
    with pinned(copy) as path:
        restart_logs(path, bases)
        with open_stopped_node(path, affected_groups) as node:
            catalog, identity = CatalogStorage(node.view), node.identity
            incarnation = max([identity.incarnation, *(each.incarnation for each in catalog.nodes())])
            floor = min(catalog.upper_bound() + SALVAGE_GAP, RESTORE_FLOOR_MAX)
        with closing(open_stopped_data_dir(path)) as directory:
            directory.write_identity(replace(identity, incarnation=incarnation))
        options = NodeOptions(path, retention=NO_COLLECTION, attachable=False)
        with open_blocking(options, False, TIMEOUT_SECONDS) as db:
            db.runner.run(call_pd(db._core, SetRestoreMarker(b"", b"", floor)))
