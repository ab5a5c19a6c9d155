"""The autocommit read that needs no timestamp (rules R7 and R8)."""

from typing import ClassVar

from argosy.node.base.codec import Message
from argosy.node.base.permissions import Permission
from argosy.node.protocol.state_machine import Answer, Request, Wait
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.config import KEY_BYTES_MAX, READ_KEYS_MAX
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.evaluation.read import evaluate_get
from argosy.txn.requests.shapes import PointRead
from argosy.txn.requests.versioned import with_versions


class GetRequest(PointRead, Message, frozen=True, tag=Tag.GET_REQUEST):
    """A read of the newest values of user keys in one range, which is a whole transaction.

    Replies: ReadResponse, or VersionedResponse if it `is_versioned`. Their `read_ts` is 0 unless the leader had to
    fetch a timestamp, in which case the reply may also be BelowSafePoint.
    """

    keys: tuple[bytes, ...]
    is_versioned: bool = False
    needs_timestamp: ClassVar[bool] = False
    returns_rows: ClassVar[bool] = True
    permission: ClassVar[Permission] = "keys"

    def check(self) -> None:
        """Validate the fields. The writers of other key spaces are not prepared to wait for an owed entry."""
        if not 0 < len(self.keys) <= READ_KEYS_MAX:
            raise ValueError(f"a get needs 1 to {READ_KEYS_MAX} keys")
        for key in self.keys:
            if key[:1] != USER_SPACE or len(key) > KEY_BYTES_MAX + 1:
                raise ValueError(f"a get needs user keys of at most {KEY_BYTES_MAX} bytes")

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Read the keys on the leader, and look up their versions in the same step."""
        outcome = evaluate_get(machine, request, self.keys, now)
        if self.is_versioned and isinstance(outcome, Answer):
            return Answer(with_versions(machine, self, outcome.reply))
        return outcome
