"""Commands that change a range itself, by order of the placement driver; class tags 90 to 93, and 71.

Owns the split, and the question where to split. Does not own when (ranges/placement/scheduler/policy.py) nor how the sides are
told to the catalog (ranges/placement/controller/controller.py). The merge is in ranges/state/merge.py. Read next: ranges/state/state_machine.py.
"""

from collections.abc import Sequence

from argosy.node.base.codec import Message
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, StartGroup, Wait
from argosy.node.protocol.tags import Tag
from argosy.node.raft.membership import encode_configuration
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.keys import is_valid_key
from argosy.ranges.state.requests import RangeCommand, RangeQuery, RangeWide
from argosy.ranges.state.state_machine import RangeStateMachine


class SplitResponse(Message, frozen=True, tag=Tag.SPLIT_RESPONSE):
    """Both sides as they are now. The right one's leader is elected like any group's (M2)."""

    left: RangeDescriptor
    right: RangeDescriptor


class Split(RangeCommand, Message, frozen=True, tag=Tag.SPLIT):
    """Command: the range keeps [start, at); the new `group` takes [at, end), on the same nodes, moving no bytes.

    The message's span version is the one at which the order was given: after any other split it is stale (M1), so
    a copy that comes late or twice splits nothing. -> SplitDone | Refused
    """

    split_key: bytes
    new_group_id: int

    def check(self) -> None:
        """Its limits."""
        if not is_valid_key(self.split_key) or self.new_group_id <= 0:
            raise ValueError(
                f"a split needs a key and a group of its own, not {self.split_key!r} and {self.new_group_id}"
            )

    def within(self, start: bytes, end: bytes) -> bool:
        """The key lies strictly inside, so that both sides hold something."""
        return start < self.split_key < end

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Split only between changes of members, never during one (traps 15)."""
        refused = _check_no_membership_change(machine)
        return machine.propose(request) if refused is None else Answer(refused)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Every replica splits at the same entry; each node starts the member of the right side that is its own."""
        refused = _check_no_membership_change(machine)
        if refused is not None:
            return ApplyResult(refused)
        right, machine_state, wakes = machine.split(self.split_key, self.new_group_id)
        # replica 0: by node
        start = StartGroup(self.new_group_id, 0, encode_configuration(machine.configuration), machine_state)
        return ApplyResult(SplitResponse(machine.descriptor, right), wakes, (start,))


def _check_no_membership_change(machine: RangeStateMachine) -> Refused | None:
    configuration = machine.configuration
    if configuration.outgoing or configuration.learners:
        return Refused(f"group {machine.group_id} changes its members: split it when that is done")
    return None


class SplitKeyResponse(Message, frozen=True, tag=Tag.SPLIT_KEY_RESPONSE):
    """A key with about half of the bytes on each side; None: not found yet, ask again."""

    key: bytes | None


class FindSizeSplitKey(RangeWide, RangeQuery, Message, frozen=True, tag=Tag.FIND_SIZE_SPLIT_KEY):
    """Query: where half of the bytes lie on each side. Each walks on for some rows; ask until there is an answer.

    -> SplitKeyIs | Refused, where no key divides them.
    """

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Leader memory is not touched."""
        return _split_key_answer(machine, machine.find_size_split_key(), "bytes")


class FindLoadSplitKey(RangeWide, RangeQuery, Message, frozen=True, tag=Tag.FIND_LOAD_SPLIT_KEY):
    """Query: where half of the requests lie on each side. The first begins to watch them; ask until there is an answer.

    -> SplitKeyIs | Refused, where no key divides them.
    """

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Leader memory is not touched."""
        return _split_key_answer(machine, machine.find_load_split_key(now), "requests")


def _split_key_answer(machine: RangeStateMachine, result: tuple[bool, bytes | None], metric: str) -> Answer:
    done, key = result
    if done and key is None:
        return Answer(Refused(f"no key of group {machine.group_id} has enough of its {metric} on either side"))
    return Answer(SplitKeyResponse(key))
