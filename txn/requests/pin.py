"""The read that also proves a key's value at later timestamps (rule R5)."""

from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import PIN_TIMESTAMPS
from argosy.ranges.base.keys import encode_key, is_pinnable, is_valid_key
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation.read import evaluate_read
from argosy.txn.protocol.replies import BelowSafePoint, ReadResponse
from argosy.txn.requests.shapes import AtKey, SnapshotQuery
lazy from argosy.txn.protocol.validation import require


class Pin(Message, frozen=True, tag=Tag.PIN):
    """The value of a key at `read_ts`, and at each timestamp in [since_ts, until_ts]. That interval may be empty."""

    read_ts: int
    value: bytes | None
    since_ts: int
    until_ts: int


class PinKey(AtKey, SnapshotQuery, Message, frozen=True, tag=Tag.PIN_KEY):
    """A read of `key` at `read_ts`. If that is 0, the serving node fetches a timestamp.

    Replies: Pin or BelowSafePoint.
    """

    key: bytes
    read_ts: int
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields."""
        require(
            is_valid_key(self.key) and is_pinnable(self.key) and 0 <= self.read_ts < 1 << 63,
            "a pin needs the key of a catalog version, and a valid timestamp",
        )

    def key_access(self) -> KeyAccess:
        """Return the key."""
        return KeyAccess((self.key,))

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Read the key (rules R1 to R4), and pin it unless a later write has begun."""
        key, read_ts, leader_state = self.key, self.read_ts or request.ts, machine.active_leader_state
        if read_ts < machine.read_floor:
            return Answer(BelowSafePoint(machine.read_floor))
        outcome = evaluate_read(machine, request, (key,), read_ts)
        if isinstance(outcome, Wait):
            return outcome
        assert isinstance(outcome.reply, ReadResponse), "a read that does not wait has the value"
        value = outcome.reply.values[0]
        intent, latest_ts = machine.mvcc.intent_and_latest(encode_key(key))
        if intent is not None or latest_ts > read_ts or key in leader_state.in_flight or leader_state.unpinning:
            return Answer(Pin(read_ts, value, 0, 0))
        leader_state.may_have_pins = True
        return Answer(Pin(read_ts, value, latest_ts or read_ts, read_ts + PIN_TIMESTAMPS * TIMESTAMP_STEP))
