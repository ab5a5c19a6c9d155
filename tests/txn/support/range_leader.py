"""Helpers that admit and apply commands on a standalone range leader."""

from typing import Any

from argosy.node.base.codec import encode, message_tags
from argosy.node.protocol.state_machine import ApplyResult, Proposal, Request
from argosy.node.replica.proposal_batch import build_entries, split_outcomes
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state.state_machine import RangeStateMachine
from argosy.txn.requests.put import Put, batch_puts
from tests.ranges.support.fakes import standalone_range

TXN_1, TXN_2, TXN_3, TXN_4 = (bytes([49 + place]) * 16 for place in range(4))
KEY, OTHER_KEY = USER_SPACE + b"k", USER_SPACE + b"l"
NOW_TS = 9 * TIMESTAMP_STEP


def make_leader() -> RangeStateMachine:
    machine = standalone_range()
    machine.on_become_leader(1)
    machine.active_leader_state.writes_enabled = True
    return machine


def make_request(machine: RangeStateMachine, message: Any, request_ts: int = NOW_TS) -> Request:
    return Request(0, 1, 1, machine.range_version, encode(message), message, 0.0, request_ts)


def admit(machine: RangeStateMachine, message: Any, request_ts: int = NOW_TS) -> Any:
    return machine.admit(make_request(machine, message, request_ts), 0.0)


def execute(machine: RangeStateMachine, message: Any, request_ts: int = NOW_TS) -> Any:
    request = make_request(machine, message, request_ts)
    outcome = machine.admit(request, 0.0)
    if type(outcome) is not Proposal:
        return outcome.reply
    return apply_admitted(machine, [(outcome, request)])[0].reply


def apply_admitted(machine: RangeStateMachine, admitted: list[Any]) -> list[ApplyResult]:
    """Apply admitted proposals like a replica that decodes each entry, and return the result of each request."""
    entries = build_entries(admitted)
    return [each for body, request in entries for _, each in split_outcomes(request, machine.apply(body, None))]


def apply_directly(machine: RangeStateMachine, message: Any, commit_ts: int) -> Any:
    """Apply a message without admission, so that it can be an entry that no leader would propose. Returns the reply."""
    if type(message) is not Put:
        return message.apply(machine, commit_ts, NOW_TS, (commit_ts,)).reply
    request = make_request(machine, message)
    _, batch = batch_puts([(Proposal(commit_ts.to_bytes(8, "big"), batch_puts), request)])
    (outcome,) = batch.split_results(batch.apply(machine, 0, 0, ()), [request])
    return outcome.reply


def class_tag(message_class: Any) -> int:
    """Return the codec tag of a message class."""
    return next(tag for tag, name in message_tags().items() if name == message_class.__qualname__)
