"""The part of the cluster catalog that a restore changes."""

from argosy.node.protocol.messages import Done, Refused
from argosy.ranges.placement.catalog.leader_state import CatalogLeaderState
from argosy.ranges.placement.metadata.format import CatalogStorage
from argosy.ranges.placement.protocol.backup import SetRestoreMarker


def apply_restore_marker(
    command: SetRestoreMarker, storage: CatalogStorage, leader_state: CatalogLeaderState | None
) -> Done | Refused:
    """Store the marker, and advance the oracle of this leader and of all later ones (rule O1)."""
    if storage.restore_marker() not in (command.expected, command.marker):
        return Refused("another restore into this cluster has taken over; let that one finish")
    storage.put_restore_marker(command.marker)
    storage.put_upper_bound(max(storage.upper_bound(), command.floor))
    if leader_state is not None:
        leader_state.window.skip_to(command.floor)
    return Done()
