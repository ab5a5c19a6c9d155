"""Pins on a range's leader (rule R5)."""

from types import SimpleNamespace

import pytest

from argosy.node.protocol.state_machine import Answer, Proposal, Wait
from argosy.ranges.base.config import PIN_TIMESTAMPS
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.state.statistics import EMPTY_SUMMARY
from argosy.sql.storage.databases import catalog_prefix
from argosy.sql.storage.key_encoding import NEXT_ID_KEY, VERSION_KEY
from argosy.txn.requests.check import CheckKeys
from argosy.txn.requests.locked_commit import LockedCommit
from argosy.txn.requests.pin import Pin, PinKey
from argosy.txn.requests.put import Put
from argosy.txn.requests.write import OnePhaseCommit, Prewrite
from tests.txn.support.range_leader import NOW_TS, TXN_1, TXN_2, admit, apply_admitted, make_leader, make_request

KEY = SQL_SPACE + VERSION_KEY
MANY = tuple(sorted((SQL_SPACE + b"\x10%d" % each, b"") for each in range(50)))
WRITES = [
    Put(TXN_1, NOW_TS, KEY, b"v"),
    OnePhaseCommit(TXN_1, NOW_TS, NOW_TS, NOW_TS, (), (), ((KEY, b"v"),)),
    OnePhaseCommit(TXN_1, NOW_TS, NOW_TS, NOW_TS, (), (), (*MANY, (KEY, b"v"))),
    Prewrite(TXN_1, NOW_TS, NOW_TS, NOW_TS, ((KEY, b"v", False),), KEY, (KEY,), True),
]


def pin(machine, read_ts=NOW_TS + TIMESTAMP_STEP):
    return machine.read(make_request(machine, PinKey(KEY, read_ts)), 0.0).reply


def start_unpinning(machine, write):
    """Let a write meet the pins, and return the coroutine that now waits for the oracle."""

    def get_timestamps(count):
        assert count > PIN_TIMESTAMPS
        return (yield)

    machine._get_timestamps = get_timestamps
    wait = admit(machine, write)
    assert type(wait) is Wait
    next(wait.coroutine)
    return wait.coroutine


def finish(coroutine):
    with pytest.raises(StopIteration):
        coroutine.send(NOW_TS + 2 * TIMESTAMP_STEP)


@pytest.mark.parametrize("write", WRITES)
def test_write_commits_above_the_pin_and_no_pin_is_granted_meanwhile(write):
    machine = make_leader()
    machine.active_leader_state.may_have_pins = False
    until_ts = pin(machine).until_ts
    assert until_ts == NOW_TS + (1 + PIN_TIMESTAMPS) * TIMESTAMP_STEP
    unpinning = start_unpinning(machine, write)
    assert pin(machine).until_ts == 0
    finish(unpinning)
    request = make_request(machine, write)
    proposal = machine.admit(request, 0.0)
    assert machine.active_leader_state.in_flight[KEY][0] > until_ts
    assert pin(machine).until_ts == 0
    apply_admitted(machine, [(proposal, request)])
    assert pin(machine) == Pin(NOW_TS + TIMESTAMP_STEP, None, 0, 0), "the key has an intent or a later version"


def test_new_leader_assumes_that_its_predecessor_granted_pins():
    machine = make_leader()
    assert type(admit(machine, Put(TXN_2, NOW_TS, SQL_SPACE + NEXT_ID_KEY, b""))) is Proposal
    assert type(admit(machine, Put(TXN_2, NOW_TS, SQL_SPACE + catalog_prefix(17) + VERSION_KEY, b""))) is Wait


@pytest.mark.parametrize("during_the_wait", [False, True])
def test_range_that_has_grown_assumes_that_its_neighbor_granted_pins(during_the_wait):
    machine = make_leader()
    machine.end, right = KEY + b"\x00", machine.descriptor.replace(start=KEY + b"\x00")
    unpinning = start_unpinning(machine, WRITES[0])
    if not during_the_wait:
        finish(unpinning)
    machine.commit_merge(1, right, (0, 0, EMPTY_SUMMARY), NOW_TS)
    if during_the_wait:
        finish(unpinning)
    assert type(admit(machine, Put(TXN_2, NOW_TS, SQL_SPACE + catalog_prefix(17) + VERSION_KEY, b""))) is Wait


def test_only_a_catalog_version_can_be_pinned():
    with pytest.raises(ValueError, match="catalog version"):
        PinKey(SQL_SPACE + NEXT_ID_KEY, 0).check()


@pytest.mark.parametrize(("pin_end", "outcome"), [(NOW_TS, Proposal), (NOW_TS - 1, Answer)])
def test_commit_with_locks_does_not_land_beyond_its_pin(pin_end, outcome):
    machine = make_leader()
    machine.leader_state.write_gate = SimpleNamespace(delay=lambda *_: None, has_all_locks=lambda: True)
    key = MANY[0][0]
    commit = OnePhaseCommit(TXN_1, 1, 1, 1, (), (), ((key, b"v"),))
    assert type(admit(machine, LockedCommit(commit, CheckKeys((key,), (1,), 0), TXN_1, pin_end))) is outcome
