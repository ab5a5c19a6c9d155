"""The intents that a leader knows to be committed, until it proposes their resolution (rules X7 and X8)."""

from typing import NamedTuple

from argosy.node.base.coroutine import Signal
from argosy.node.protocol.state_machine import Proposal, Request
lazy from argosy.ranges.state.state_machine import RangeStateMachine


class Decision(NamedTuple):
    """A committed transaction."""

    txn_id: bytes
    start_ts: int
    commit_ts: int


class DecidedIntents:
    """The resolutions that wait for a range's next entry, under one range version.

    `is_awaited` is set once a request waits for one of them. `has_successor` is set while a write of one of the keys
    is being admitted, which must follow the resolution in the log.
    """

    def __init__(self, range_version: int) -> None:
        self.range_version = range_version
        self.by_key: dict[bytes, Decision] = {}
        self.due_at = 0.0  # when the oldest of them gets an entry of its own
        self.is_awaited = Signal()
        self.has_successor = False

    def take(self, machine: "RangeStateMachine", now: float) -> tuple[Proposal, Request] | None:
        """Return the admitted command that resolves the intents, and forget them. Returns None if they must stay."""
        raise NotImplementedError
