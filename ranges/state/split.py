"""The command that splits a range, and the queries that find a split key. The placement driver sends them."""

from collections.abc import Sequence

from argosy.node.base.codec import Message
from argosy.node.base.footprint import Footprint, ScanWindow
from argosy.node.base.permissions import KeyAccess
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Request, StartGroup, Wait
from argosy.node.protocol.tags import Tag
from argosy.node.raft.membership import encode_configuration
from argosy.ranges.base.config import LOAD_SPLIT_PARTS_MAX
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.keys import is_valid_key
from argosy.ranges.base.messages import HotSpot
from argosy.ranges.state.requests import RangeCommand, RangeQuery, RangeWide
from argosy.ranges.state.state_machine import RangeStateMachine

UNSPLIT_GROWTH_BYTES_MAX = 16 << 20  # A range of expired keys that grows by more is split after all (rule E14).


class SplitResponse(Message, frozen=True, tag=Tag.SPLIT_RESPONSE):
    """The descriptors of both sides after a split. The right side elects its leader like any group (rule M2)."""

    left: RangeDescriptor
    right: RangeDescriptor


class Split(RangeCommand, Message, frozen=True, tag=Tag.SPLIT):
    """A command that gives [split_key, end) to a new group on the same nodes, without moving data.

    The request carries the range version for which it was planned. Any split makes that version stale (rule M1), so a
    late or duplicate request has no effect. The reply is `SplitResponse` or `Refused`.
    """

    split_key: bytes
    new_group_id: int

    def key_access(self) -> KeyAccess:
        """Return the key, whose size the cluster version limits."""
        return KeyAccess((self.split_key,))

    def check(self) -> None:
        """Raise ValueError if the key or the group id is invalid."""
        if not is_valid_key(self.split_key) or self.new_group_id <= 0:
            raise ValueError(
                f"a split needs a valid key and a positive group id, not {self.split_key!r} and {self.new_group_id}"
            )

    def within(self, start: bytes, end: bytes) -> bool:
        """Return whether the key lies strictly inside the range, so that neither side is empty."""
        return start < self.split_key < end

    def admit(self, machine: RangeStateMachine, request: Request, now: float) -> Proposal | Answer | Wait:
        """Propose the split unless a membership change is in progress, which the right side would inherit half done."""
        refused = _check_no_membership_change(machine)
        return machine.propose(request) if refused is None else Answer(refused)

    def apply(
        self, machine: RangeStateMachine, commit_ts: int, request_ts: int, key_commit_ts: Sequence[int]
    ) -> ApplyResult:
        """Split the range, and start this node's replica of the right side."""
        refused = _check_no_membership_change(machine)
        if refused is not None:
            return ApplyResult(refused)
        previous_state = machine.encode_state()
        right, machine_state, wake_tokens = machine.split(self.split_key, self.new_group_id)
        # With a replica id of 0, each node finds its own id in the configuration.
        start_group = StartGroup(self.new_group_id, 0, encode_configuration(machine.configuration), machine_state)
        return ApplyResult(
            SplitResponse(machine.descriptor, right), wake_tokens, (start_group,), previous_state=previous_state
        )


def _check_no_membership_change(machine: RangeStateMachine) -> Refused | None:
    configuration = machine.configuration
    if configuration.outgoing or configuration.learners:
        return Refused(f"range {machine.group_id} is changing its replicas; split it when that has finished")
    return None


class SplitKeyResponse(Message, frozen=True, tag=Tag.SPLIT_KEY_RESPONSE):
    """A key that divides the range about evenly, or None if the search is unfinished and must be polled again.

    For more than two parts, `key` is the highest split key and `lower_keys` holds the others in descending order.
    """

    key: bytes | None
    lower_keys: tuple[bytes, ...] = ()


class FindSizeSplitKey(RangeWide, RangeQuery, Message, frozen=True, tag=Tag.FIND_SIZE_SPLIT_KEY):
    """A query for the key that halves the range's bytes. Each query scans further; repeat it until it returns a key.

    The reply is `SplitKeyResponse`, or `Refused` if no key divides the range.
    """

    def next_footprint(self, machine: RangeStateMachine, request: Request) -> Footprint:
        """Return the rows of the scan's next step."""
        return Footprint(windows=(ScanWindow(machine.size_split_position, machine.end),))

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Advance the scan. The timestamp cache is not updated."""
        has_grown = machine.size > machine.loaded_size + UNSPLIT_GROWTH_BYTES_MAX
        if machine.mvcc.endings and not has_grown and 2 * machine.mvcc.statistics.summary().live_bytes < machine.size:
            # Each short run would start the scan again, and take that time from the removal of the rows (rule E14).
            return Answer(Refused(f"most rows of range {machine.group_id} have expired, and await their removal"))
        done, key = machine.find_size_split_key()
        return Answer(_no_split_key(machine, "bytes") if done and key is None else SplitKeyResponse(key))


class FindLoadSplitKey(RangeWide, RangeQuery, Message, frozen=True, tag=Tag.FIND_LOAD_SPLIT_KEY):
    """A query for keys that divide the range's requests into `parts`. The first starts sampling; repeat it until done.

    The reply is `SplitKeyResponse`. If no key divides the requests, it is `HotSpot` or `Refused`.
    """

    parts: int = 2

    def check(self) -> None:
        """Raise ValueError if the number of parts is out of range."""
        if not 2 <= self.parts <= LOAD_SPLIT_PARTS_MAX:
            raise ValueError(f"a range is split into 2 to {LOAD_SPLIT_PARTS_MAX} parts, not {self.parts}")

    def read(self, machine: RangeStateMachine, request: Request, now: float) -> Answer | Wait:
        """Start or poll the sampling. The timestamp cache is not updated."""
        division = machine.find_load_split_key(now, self.parts)
        if division is None:
            return Answer(SplitKeyResponse(None))
        if division.keys:
            return Answer(SplitKeyResponse(division.keys[-1], division.keys[-2::-1]))
        if division.pattern:
            return Answer(HotSpot(machine.group_id, division.pattern, division.hot_key))
        return Answer(_no_split_key(machine, "requests"))


def _no_split_key(machine: RangeStateMachine, metric: str) -> Refused:
    return Refused(f"range {machine.group_id} cannot be split: no key has enough of its {metric} on both sides")
