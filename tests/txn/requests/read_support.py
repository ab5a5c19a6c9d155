"""The helpers that test_read.py shares with other tests."""

from typing import Any

from argosy.node.base.codec import encode
from argosy.node.protocol.state_machine import Answer, Request
from argosy.ranges.base.keys import USER_SPACE, encode_key
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state.state_machine import RangeStateMachine
from tests.ranges.support.fakes import standalone_range
from tests.txn.support.range_leader import TXN_2

NOW = 9 * TIMESTAMP_STEP


def key(text: str) -> bytes:
    return USER_SPACE + text.encode()


def leader(texts: str = "", start: str = "a", end: str = "z") -> RangeStateMachine:
    """Return a range leader with one key per letter of `texts`, whose value is that letter."""
    machine = standalone_range(key(start), key(end))
    machine.on_become_leader(1)
    for text in texts:
        machine.mvcc.put_version(encode_key(key(text)), TIMESTAMP_STEP, TXN_2, text.encode())
    return machine


def query(machine: RangeStateMachine, message: Any, now: float = 0.0, request_ts: int = NOW) -> Any:
    outcome = machine.read(Request(0, 1, 1, machine.range_version, encode(message), message, 0.0, request_ts), now)
    return outcome.reply if type(outcome) is Answer else outcome
