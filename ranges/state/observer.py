"""The interfaces through which a higher layer follows or delays the writes of a range on its leader."""

from collections.abc import Sequence

from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.ranges.base.messages import Intent

KeyWrite = tuple[bytes, bytes | None] | tuple[bytes, bytes | None, bool]  # a key, and its value or None for a delete


class WriteGate:
    """A listener for the writes of a range, which `RangeLeaderState.write_gate` may hold."""

    def delay(
        self,
        writes: Sequence[KeyWrite],
        priority: int,
        request: Request,
        patience: float,
        created_ts: int | None = None,
    ) -> Wait | Answer | None:
        """Return how writes must wait before they are admitted, or a refusal after `patience` seconds, or None."""
        raise NotImplementedError

    def leave_queues(self, request: Request) -> None:
        """Give up what `delay` has kept free for a request, which has been proposed or answered."""
        raise NotImplementedError

    def on_written(self, writes: Sequence[KeyWrite], priority: int) -> None:
        """Note that a transaction's versions or intents were applied. This must not change any row."""
        raise NotImplementedError

    def on_resolved(self, txn_ids: bytes, key_commit_ts: Sequence[int]) -> None:
        """Note the outcomes of some intents, with 0 for an abort. This must not change any row."""
        raise NotImplementedError

    def has_all_locks(self) -> bool:
        """Return whether this node has taken over the locks that earlier leaders had in the range (rule N5)."""
        raise NotImplementedError

    def on_committing(self, owner_id: bytes) -> None:
        """Note that a transaction's client may learn of its commit before this node does (rule X7)."""
        raise NotImplementedError

    def release_locks(self, owner_id: bytes) -> None:
        """End the locks of a transaction that has committed. This must not change any row."""
        raise NotImplementedError


class WriteObserver:
    """A listener that `MvccStorage.observer` may hold. It is called during an apply, and must not change any row."""

    def on_version(self, prefix: bytes, commit_ts: int, txn_id: bytes, value: bytes | None) -> None:
        """Note a new version of the key that `prefix` encodes. A value of None is a deletion."""
        raise NotImplementedError

    def on_intent(self, key: bytes, commit_ts: int, txn_id: bytes) -> None:
        """Note a new intent with its provisional timestamp."""
        raise NotImplementedError

    def on_large_intent(self, key: bytes, sample: Intent) -> None:
        """Note a new intent of a large transaction. `sample` is that intent, or another one of the same prewrite."""
        raise NotImplementedError

    def on_intent_removed(self, key: bytes, txn_id: bytes) -> None:
        """Note that an intent is gone. If it was committed, `on_version` follows."""
        raise NotImplementedError

    def on_applied(self) -> None:
        """Note that an entry was applied or rejected, and that its in-flight writes were released."""
        raise NotImplementedError

    def on_detached(self) -> None:
        """Note that no more calls follow, because the leadership or the range version has changed."""
        raise NotImplementedError
