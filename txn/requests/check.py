"""The query for whether keys have changed, which follows a lock and precedes the commit of its holder (rule N7)."""

from typing import ClassVar, Final

from argosy.node.base.codec import Message
from argosy.node.base.permissions import Permission
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.mvcc import decode_intent
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.protocol.config import CHECK_KEYS_MAX
from argosy.txn.protocol.replies import CHANGED, PRESENT, BelowSafePoint, KeysChecked
from argosy.txn.requests.shapes import PointRead
lazy from argosy.txn.evaluation.sorted_writes import SORTED_WRITES_MIN
lazy from argosy.txn.protocol.validation import are_non_negative, are_valid_keys, require

MUST_EXIST: Final = TIMESTAMP_MAX  # the `since_ts` of a dependency that may change, but must keep a value


def dependency_holds(since_ts: int, found: int) -> bool:
    """Return whether a transaction can commit, given the state that `CheckKeys` has found for one of its keys."""
    if since_ts == MUST_EXIST:
        return bool(found & PRESENT)
    return not found & CHANGED


class CheckKeys(PointRead, Message, frozen=True, tag=Tag.CHECK_KEYS):
    """A read of `keys` at `read_ts` that returns whether each exists, and whether it was written after its `since_ts`.

    If `read_ts` is 0, the serving node fetches a timestamp. Replies: KeysChecked or BelowSafePoint.
    """

    keys: tuple[bytes, ...]
    since_ts: tuple[int, ...]
    read_ts: int
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(
            0 < len(self.keys) == len(self.since_ts) <= CHECK_KEYS_MAX
            and are_valid_keys(self.keys)
            and are_non_negative(self.read_ts, *self.since_ts),
            f"a check needs 1 to {CHECK_KEYS_MAX} valid keys, each with a timestamp that is not negative",
        )

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Read the keys on the leader (rules R1 to R4)."""
        read_ts, leader_state, states = self.read_ts or request.ts, machine.active_leader_state, bytearray()
        if min(self.since_ts) < machine.read_floor:
            return Answer(BelowSafePoint(machine.read_floor))
        request.keys_scanned = len(self.keys)
        for key in filter(leader_state.in_flight.__contains__, self.keys):
            if leader_state.is_blocked(key, read_ts):
                return machine.wait_for_write(key)
        leader_state.record_reads(self.keys, read_ts)
        settled: list[bool | None] = [None] * len(self.keys)
        if len(self.keys) >= SORTED_WRITES_MIN:
            settled = machine.mvcc.settled_presence(self.keys, min(read_ts, *self.since_ts))
        for key, since_ts, is_present in zip(self.keys, self.since_ts, settled, strict=True):
            if is_present is not None:
                states.append(PRESENT if is_present else 0)
                continue
            prefix = encode_key(key)
            row, value = machine.mvcc.get(prefix, read_ts, cut=True)
            if row is not None:
                return machine.wait_to_read(decode_intent(key, row), read_ts)
            has_changed = since_ts < read_ts and any(machine.mvcc.history(prefix, read_ts, since_ts, cut=True))
            states.append((0 if value is None else PRESENT) | (CHANGED if has_changed else 0))
        return Answer(KeysChecked(read_ts, bytes(states)))
