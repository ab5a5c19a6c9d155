"""The interface through which a node's owner learns of changes to its replicas, for example to log them."""

from mypy_extensions import mypyc_attr

from argosy.node.raft.messages import Configuration, EntryId
lazy from argosy.node.replica.replica import Replica


@mypyc_attr(allow_interpreted_subclasses=True)
class ReplicaObserver:
    """An observer that ignores everything. Reads, ordinary writes and idle replicas never call it.

    The methods run in the middle of a step, so they must not do I/O or change the store. `entry` is the log entry that
    caused the change. After a crash, the entries that were applied but not flushed are reported a second time.
    """

    def on_leadership_changed(self, replica: "Replica", term: int, is_leader: bool) -> None:
        """Handle the start or the end of a replica's service as the leader of `term`."""

    def on_split(self, left: "Replica", entry: EntryId, right_group_id: int) -> None:
        """Handle a split, after the right side's replica has been created."""

    def on_merge(self, left: "Replica", entry: EntryId, right_group_id: int) -> None:
        """Handle a merge, before the right side's replica is destroyed."""

    def on_configuration_changed(self, replica: "Replica", entry: EntryId, previous: Configuration) -> None:
        """Handle the change from `previous` to `replica.configuration`."""

    def on_notified(self, replica: "Replica", entry: EntryId) -> None:
        """Handle the effect `NotifyObserver` of the replica's state machine."""

    def on_snapshot_restored(self, replica: "Replica") -> None:
        """Handle a restored snapshot. The entries that it covers are never reported."""

    def on_removed(self, replica: "Replica") -> None:
        """Handle the deletion of a replica that is no longer a member of its group."""
