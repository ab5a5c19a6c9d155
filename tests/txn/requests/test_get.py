"""Gets on one leader: the entries that they are owed, and the writers that wait for those (rules R7 and R8)."""

from types import SimpleNamespace

import pytest

from argosy.node.protocol.state_machine import WAIT_FOR_TIMESTAMP, Proposal, Wait
from argosy.ranges.base.config import GETS_DIVERTED_SECONDS, KEY_BYTES_MAX, OWED_KEYS_MAX
from argosy.ranges.base.keys import SQL_SPACE, USER_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.placement.controller.outage import OutageService
from argosy.ranges.placement.protocol.messages import NodeHeartbeatResponse
from argosy.ranges.state.state_machine import LeaderObserver
from argosy.runtime.memory.timestamp_caches import shrink_caches
from argosy.txn.protocol.replies import Committed, ReadResponse
from argosy.txn.requests.get import GetRequest
from argosy.txn.requests.large import CommitLargeTxn
from argosy.txn.requests.put import Put
from argosy.txn.requests.write import OnePhaseCommit
from tests.txn.support.range_leader import KEY, NOW_TS, OTHER_KEY, TXN_1, admit, execute, make_leader, make_request

OLD_COMMIT = OnePhaseCommit(TXN_1, TIMESTAMP_STEP, 1, TIMESTAMP_STEP, (), (), ((KEY, b"v"),))
MISSING = ReadResponse(0, (None,))


class Leader(LeaderObserver):
    """A leader whose clock and oracle belong to the test."""

    def __init__(self):
        self.time = 1.0
        self.machine = make_leader()
        self.machine.leader_observer = self
        self.machine._get_timestamps = lambda count: (yield)

    def now(self):
        return self.time

    def get(self, key=KEY):
        return self.machine.read(make_request(self.machine, GetRequest((key,)), 0), self.time)

    def park_writer(self):
        fetch = admit(self.machine, OLD_COMMIT, 0).coroutine
        next(fetch)
        return fetch


def answer(fetch):
    with pytest.raises(StopIteration):
        fetch.send(NOW_TS)


def test_older_transaction_commits_above_a_get():
    leader = Leader()
    assert leader.get().reply == MISSING
    fetch = leader.park_writer()
    assert leader.get() is WAIT_FOR_TIMESTAMP
    answer(fetch)
    assert execute(leader.machine, OLD_COMMIT, 0) == Committed(NOW_TS + 1)


def test_write_of_another_key_neither_waits_nor_is_pushed():
    leader = Leader()
    leader.get(OTHER_KEY)
    assert execute(leader.machine, OLD_COMMIT, 0) == Committed(TIMESTAMP_STEP)


@pytest.mark.parametrize(("arrived_at", "outcome"), [(0.5, Wait), (1.0, Wait), (1.5, Proposal)])
def test_put_pays_only_for_the_gets_before_its_arrival(arrived_at, outcome):
    leader = Leader()
    leader.get()
    request = make_request(leader.machine, Put(TXN_1, 1, KEY, b"v"))
    request.arrived_at = arrived_at
    assert type(leader.machine.admit(request, 2.0)) is outcome


@pytest.mark.parametrize(
    ("sent_at", "read_ts", "is_paid"),
    [(0.5, NOW_TS - 1, False), (1.0, NOW_TS - 1, False), (1.5, 0, False), (1.5, NOW_TS - 1, True)],
)
def test_heartbeat_pays_only_for_the_gets_before_it_was_sent(sent_at, read_ts, is_paid):
    leader = Leader()
    router = SimpleNamespace(now=lambda: sent_at, call_pd=lambda heartbeat, timeout: (yield))
    service = OutageService(None, router, float)
    leader.machine.owing_leaders = service.owing_leaders
    leader.get()
    heartbeat = service.send_heartbeat(None, 1.0)
    next(heartbeat)
    router.now = lambda: 2.0
    with pytest.raises(StopIteration):
        heartbeat.send(NodeHeartbeatResponse(1, 0, (), (), (), read_ts=read_ts))
    state = leader.machine.leader_state
    assert state.choose_commit_ts(KEY, TIMESTAMP_STEP, TIMESTAMP_STEP, 0) == 0
    assert state.choose_commit_ts(KEY, NOW_TS, NOW_TS, 0) == (NOW_TS if is_paid else 0)
    assert bool(service.owing_leaders) != is_paid


def test_gets_cannot_starve_a_writer_when_the_oracle_is_slow():
    leader = Leader()
    leader.get()
    diverted = []
    for _ in range(3):
        fetch = leader.park_writer()
        leader.time += 3 * GETS_DIVERTED_SECONDS
        diverted.append(leader.get() is WAIT_FOR_TIMESTAMP)
        answer(fetch)
    assert diverted == [False, False, True]
    assert type(admit(leader.machine, OLD_COMMIT, 0)) is Proposal


def test_writers_divert_gets_only_once_while_the_oracle_is_silent():
    leader = Leader()
    leader.get()
    leader.park_writer().send(None)
    leader.time += GETS_DIVERTED_SECONDS
    leader.park_writer()
    assert leader.get().reply == MISSING


def test_owed_keys_are_bounded_and_none_is_forgotten():
    leader = Leader()
    keys = [USER_SPACE + b"%05d" % (each * 7919 % 50_021) for each in range(3 * OWED_KEYS_MAX)]
    state = leader.machine.leader_state
    for key in keys:
        assert leader.get(key).reply == MISSING
        assert state.cached_keys() <= OWED_KEYS_MAX
    assert all(map(state.owed_reads.covers, keys))
    state.pay_owed_reads(NOW_TS, 2.0)
    assert {state.choose_commit_ts(key, 1, 1, 0) for key in keys} == {NOW_TS + 1}


def test_only_a_shortage_of_memory_widens_a_few_owed_keys():
    leader = Leader()
    leader.get(USER_SPACE)
    leader.get(KEY + b"z")
    state = leader.machine.leader_state
    state.expire_reads(1)
    assert not state.owed_reads.covers(KEY)
    shrink_caches([state], 0)
    assert state.cached_keys() == 0 and state.owed_reads.covers(KEY)


def test_new_leader_holds_back_the_record_of_a_large_transaction():
    machine = make_leader()
    machine.leader_state.writes_enabled = False
    assert type(admit(machine, CommitLargeTxn(KEY, TXN_1, TIMESTAMP_STEP, NOW_TS), 0)) is Wait


@pytest.mark.parametrize("keys", [(), (b"",), (KEY, SQL_SPACE + b"k"), (KEY + bytes(KEY_BYTES_MAX),)])
def test_invalid_get_is_refused(keys):
    with pytest.raises(ValueError, match="a get needs"):
        GetRequest(keys).check()


def test_timestamp_does_not_pay_for_a_get_that_has_overtaken_it():
    leader = Leader()
    leader.get()
    fetch = leader.park_writer()
    leader.time += 2 * GETS_DIVERTED_SECONDS
    assert leader.get().reply == MISSING
    answer(fetch)
    assert type(admit(leader.machine, OLD_COMMIT, 0)) is Wait


def test_put_that_arrived_between_two_gets_does_not_pay_for_the_second():
    leader = Leader()
    leader.get()
    request = make_request(leader.machine, Put(TXN_1, 1, KEY, b"v"))
    request.arrived_at = 1.5
    leader.time = 2.0
    leader.get()
    assert type(leader.machine.admit(request, 3.0)) is Wait
