"""Tests of support between nodes, rule by rule: grants, epochs, withdrawal, restarts, one-way partitions, checksums.

The rule numbers in the test names refer to docs/internals/replication.md#leader-leases.
"""

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.config import NodeSettings
from argosy.node.liveness.support import (
    GetQuiesced,
    QuiescedResponse,
    QuiescenceMismatch,
    SupportExpired,
    SupportGrant,
    SupportInput,
    SupportManager,
    SupportRequest,
)
from argosy.node.raft.lease import SupportTable
from argosy.node.raft.messages import SupportGranted, SupportWithdrawn

SETTINGS = NodeSettings(support_seconds=0.7, support_interval_seconds=0.2, clock_rate_error=0.05)
LEASE_SECONDS = 0.7 * 0.95 / 1.05
SHORT_LEASE_SECONDS = 0.4 * 0.95 / 1.05


class SupportNode:
    """A node's support manager, its clock offset from the test's time, and the inputs that it gave its groups."""

    def __init__(self, node: int, incarnation: int, clock_offset: float, now: float, restarted: bool = False) -> None:
        self.node = node
        self.incarnation = incarnation
        self.clock_offset = clock_offset
        self.table = SupportTable()
        self.support = SupportManager(node, incarnation, SETTINGS, self.table, now + clock_offset, restarted)
        self.inputs: list[SupportInput] = []


class Pair:
    """Nodes 1 and 2, with a network that delivers instantly unless a direction is cut or `hold` is set."""

    def __init__(self) -> None:
        self.now = 0.0
        self.members = {1: SupportNode(1, 1, 1000.0, 0.0), 2: SupportNode(2, 1, 5.0, 0.0)}
        self.cut: set[tuple[int, int]] = set()
        self.delayed: list[tuple[int, int, bytes]] = []
        self.hold = False
        self.sent: list[object] = []
        for node, member in self.members.items():
            member.support.set_peers([1, 2])
            assert member.support.wake_at <= self.now + member.clock_offset, node

    def clock(self, node: int) -> float:
        return self.now + self.members[node].clock_offset

    def restart(self, node: int, incarnation: int) -> None:
        self.members[node] = SupportNode(node, incarnation, self.members[node].clock_offset, self.now, restarted=True)
        self.members[node].support.set_peers([1, 2])

    def deliver(self, source: int, target: int, body: bytes) -> None:
        member = self.members[target]
        member.support.receive(source, decode(body), self.clock(target))
        self.take_ready(target)

    def take_ready(self, node: int) -> None:
        ready = self.members[node].support.ready()
        self.members[node].inputs += ready.inputs
        for each in ready.inputs:
            if type(each) is SupportWithdrawn:
                self.members[node].support.finish_withdrawal(each.node)
        for target, message in ready.messages:
            self.sent.append(message)
            if self.hold:
                self.delayed.append((node, target, encode(message)))
            elif (node, target) not in self.cut:
                self.deliver(node, target, encode(message))

    def run(self, seconds: float, step: float = 0.05, skipped_node: int = 0) -> None:
        for _ in range(round(seconds / step)):
            self.now = round(self.now + step, 6)
            for node, member in self.members.items():
                if node != skipped_node and member.support.wake_at <= self.clock(node):
                    member.support.tick(self.clock(node))
                    self.take_ready(node)

    def is_supported(self, node: int, other: int) -> bool:
        return self.members[node].table.is_supported_by(other, self.clock(node))


@pytest.fixture
def pair() -> Pair:
    pair = Pair()
    pair.run(1.0)
    return pair


def test_nodes_that_share_groups_support_each_other(pair: Pair) -> None:
    assert pair.is_supported(1, 2) and pair.is_supported(2, 1)
    for node, other in ((1, 2), (2, 1)):
        member, supporter = pair.members[node], pair.members[other]
        assert [type(each) for each in member.inputs] == [SupportGranted], (
            "groups are notified once, not for every grant"
        )
        assert member.table.supported_by[other][0] == supporter.table.supporting[node] == 1 << 32 | 1
    pair.run(5.0)
    assert [type(each) for each in pair.members[1].inputs] == [SupportGranted]


def test_support_costs_twenty_messages_per_second(pair: Pair) -> None:
    pair.sent.clear()
    pair.run(10.0, step=0.01)
    assert len(pair.sent) == pytest.approx(200, abs=8)


def test_nodes_without_shared_groups_send_nothing() -> None:
    pair = Pair()
    for member in pair.members.values():
        member.support.set_peers([member.node])
        member.support.tick(member.clock_offset)
        assert member.support.wake_at == float("inf")
        assert member.support.ready().messages == []


def test_p1_support_runs_from_request_arrival(pair: Pair) -> None:
    pair.cut = {(1, 2)}
    last = pair.now
    pair.run(0.6)
    assert 1 in pair.members[2].table.supporting
    pair.run(0.2)
    assert 1 not in pair.members[2].table.supporting
    assert SupportWithdrawn(1) in pair.members[2].inputs
    assert pair.now - last > 0.7


def test_p2_gap_in_support_starts_new_epoch(pair: Pair) -> None:
    member = pair.members[2]
    before = member.table.supporting[1]
    pair.cut = {(1, 2)}
    pair.run(1.0)
    pair.cut = set()
    member.inputs.clear()
    pair.run(1.0)
    after = member.table.supporting[1]
    assert after == before + 1
    assert pair.members[1].inputs[-1] == SupportGranted(2, after)


def test_p2_request_before_withdrawal_continues_epoch(pair: Pair) -> None:
    """The supporter was paused. None of its replicas voted meanwhile, so the support had no gap."""
    member = pair.members[2]
    member.inputs.clear()
    before, now = member.table.supporting[1], pair.clock(2) + 2.0
    request = SupportRequest(1, pair.clock(1) + 2.0, 0.7, now - 0.1, 1, 0)
    member.support.receive(1, request, now)
    member.support.tick(now)
    ready = member.support.ready()
    assert ready.inputs[:1] != [SupportWithdrawn(1)]
    assert SupportGrant(1, request.sent_at, before) in [message for _, message in ready.messages]
    assert member.table.supporting[1] == before


def test_p2_new_epoch_waits_until_withdrawal_is_finished(pair: Pair) -> None:
    member = pair.members[2]
    member.inputs.clear()
    now = pair.clock(2) + 2.0
    member.support.tick(now)
    member.support.tick(now + 0.02)
    request = SupportRequest(1, pair.clock(1) + 2.0, 0.7, now - 0.1, 1, 0)
    member.support.receive(1, request, now + 0.02)
    ready = member.support.ready()
    assert SupportWithdrawn(1) in ready.inputs
    assert not [message for _, message in ready.messages if type(message) is SupportGrant]
    member.support.receive(1, request, now + 0.03)
    assert 1 not in member.table.supporting and member.support.ready().messages == []
    member.support.finish_withdrawal(1)
    member.support.receive(1, request, now + 0.04)
    assert [message for _, message in member.support.ready().messages] == [
        SupportGrant(1, request.sent_at, 1 << 32 | 2)
    ]


def test_p2_requester_restart_starts_new_epoch(pair: Pair) -> None:
    member = pair.members[2]
    pair.restart(1, incarnation=2)
    member.inputs.clear()
    pair.run(0.6)
    assert member.inputs[0] == SupportWithdrawn(1)
    assert member.table.supporting[1] == 1 << 32 | 2


def test_p2_request_from_earlier_incarnation_is_ignored(pair: Pair) -> None:
    pair.restart(1, incarnation=2)
    pair.run(2.0)
    member = pair.members[2]
    member.inputs.clear()
    member.support.receive(1, SupportRequest(1, 0.0, 0.7, pair.clock(2), 1, 0), pair.clock(2))
    ready = member.support.ready()
    assert ready.messages == [] and ready.inputs == []


def test_p2_restarted_supporter_never_reuses_epoch(pair: Pair) -> None:
    before = pair.members[2].table.supporting[1]
    pair.restart(2, incarnation=2)
    pair.run(2.0)
    after = pair.members[2].table.supporting[1]
    assert after > before and after == 2 << 32 | 1
    assert pair.members[1].table.supported_by[2][0] == after


def test_p2_grant_from_earlier_epoch_is_ignored(pair: Pair) -> None:
    pair.restart(2, incarnation=2)
    pair.run(2.0)
    member = pair.members[1]
    before, sent_at = member.table.supported_by[2], last_sent_at(pair, 1)
    member.support.receive(2, SupportGrant(1, sent_at, 1 << 32 | 1), pair.clock(1))
    assert member.table.supported_by[2] == before
    assert member.support.ready().inputs == []


def test_p4_grant_counts_from_send_time_less_clock_error(pair: Pair) -> None:
    pair.hold = True
    pair.run(0.2)
    sent_at = next(decode(body).sent_at for source, _, body in pair.delayed if source == 1)
    requests, pair.delayed, pair.hold = pair.delayed, [], False
    pair.now += 0.3
    for source, target, body in requests:
        pair.deliver(source, target, body)
    until = pair.members[1].table.supported_by[2][1]
    assert until == pytest.approx(sent_at + SHORT_LEASE_SECONDS)
    assert until < pair.clock(1) + 0.4 - 0.3 + 1e-9


def last_sent_at(pair: Pair, node: int) -> float:
    return max(
        each.sent_at for each in pair.sent if type(each) is SupportRequest and (each.sent_at > 500) == (node == 1)
    )


def test_p4_grant_for_other_incarnation_is_ignored(pair: Pair) -> None:
    member, sent_at = pair.members[1], last_sent_at(pair, 1)
    before = dict(member.table.supported_by)
    member.support.receive(2, SupportGrant(2, sent_at, 1 << 32 | 2), pair.clock(1))
    assert member.table.supported_by == before
    member.support.receive(2, SupportGrant(1, sent_at, 1 << 32 | 2), pair.clock(1))
    assert member.table.supported_by != before


@pytest.mark.parametrize(
    "grant",
    [
        SupportGrant(1, 2000.0, 1 << 32 | 1),  # This node never sent a request at that time.
        SupportGrant(1, float("nan"), 1 << 32 | 1),
        SupportGrant(1, 900.0, 1 << 32 | 1),  # The grant has expired already.
    ],
)
def test_p4_unsolicited_or_expired_grant_is_ignored(pair: Pair, grant: SupportGrant) -> None:
    member = pair.members[1]
    before = dict(member.table.supported_by)
    member.support.receive(2, grant, pair.clock(1))
    assert member.table.supported_by == before


def test_p4_expiry_never_decreases_within_epoch(pair: Pair) -> None:
    member = pair.members[1]
    epoch, until = member.table.supported_by[2]
    member.support.receive(2, SupportGrant(1, until - SHORT_LEASE_SECONDS - 0.05, epoch), pair.clock(1))
    assert member.table.supported_by[2] == (epoch, until)


def test_p6_restarted_node_grants_nothing_during_grace_period(pair: Pair) -> None:
    pair.restart(2, incarnation=2)
    restarted_at = pair.now
    assert pair.members[2].support.grace_until == pair.clock(2) + 0.7
    while 1 not in pair.members[2].table.supporting:
        pair.run(0.05)
    assert restarted_at + 0.7 <= pair.now <= restarted_at + 1.0


def test_p6_new_node_has_no_grace_period() -> None:
    pair = Pair()
    pair.run(0.5)
    assert pair.is_supported(1, 2)


def test_p7_node_that_cannot_hear_supporter_loses_support(pair: Pair) -> None:
    """Node 2 hears node 1, but not the reverse. With support, node 2 would keep a leader that receives no replies."""
    pair.cut = {(2, 1)}
    pair.run(1.5 * 0.7 + 0.7 + 0.1)
    assert 1 not in pair.members[2].table.supporting
    pair.cut = set()
    pair.run(1.0)
    assert 1 in pair.members[2].table.supporting


def test_p7_request_without_echo_triggers_reverse_request() -> None:
    """Node 2 shares no group with node 1, so it sends no requests. Node 1 leads a group that node 2 will rejoin."""
    pair = Pair()
    pair.members[2].support.set_peers([2])
    pair.run(1.0)
    assert pair.is_supported(1, 2) and 1 in pair.members[2].table.supporting
    pair.sent.clear()
    pair.run(10.0)
    assert pair.is_supported(1, 2) and SupportWithdrawn(1) not in pair.members[2].inputs
    reverse_requests = [each for each in pair.sent if type(each) is SupportRequest and each.sent_at < 500]
    assert 0 < len(reverse_requests) <= 10.0 / (SETTINGS.support_seconds / 2), (
        "only some requests trigger a reverse request"
    )


@pytest.mark.parametrize(
    ("echo_offset", "echo_incarnation"),
    [(0.0, 0), (-1.06, 1), (0.1, 1), (-0.1, 2), (float("nan"), 1), (float("inf"), 1)],
)
def test_p7_request_with_invalid_echo_is_not_granted(pair: Pair, echo_offset: float, echo_incarnation: int) -> None:
    member, now = pair.members[2], pair.clock(2)
    for _ in range(2):  # The first request withdraws the support for the earlier incarnation.
        member.support.receive(1, SupportRequest(7, 1.0, 0.7, now + echo_offset, echo_incarnation, 0), now)
        assert 1 not in member.table.supporting
        member.support.finish_withdrawal(1)
    member.support.receive(1, SupportRequest(7, 1.0, 0.7, now + 0.05 - 0.1, 1, 0), now + 0.05)
    assert 1 in member.table.supporting


def test_request_for_longer_duration_is_not_granted(pair: Pair) -> None:
    member, now = pair.members[2], pair.clock(2)
    for seconds in (0.71, 0.71, float("nan"), float("inf")):
        member.support.receive(1, SupportRequest(3, 1.0, seconds, now, 1, 0), now)
        assert 1 not in member.table.supporting
        member.support.finish_withdrawal(1)
        now += 0.01
    member.support.receive(1, SupportRequest(3, 1.0, 0.7, now, 1, 0), now)
    assert 1 in member.table.supporting


def request_from_node_1(pair: Pair, duration: float) -> None:
    """Let the support for node 1 run from now, and let no further request arrive."""
    pair.cut = {(1, 2)}
    pair.deliver(1, 2, encode(SupportRequest(1, pair.clock(1), duration, pair.clock(2), 1, 0)))


@pytest.mark.parametrize(("requested", "closes", "seconds"), [(0.4, True, 0.4), (0.4, False, 0.7), (0.7, True, 0.7)])
def test_p8_only_a_closed_connection_shortens_support_and_only_to_the_request(
    pair: Pair, requested: float, closes: bool, seconds: float
) -> None:
    request_from_node_1(pair, requested)
    if closes:
        pair.members[2].support.on_disconnected(1)
    pair.run(seconds - 0.05)
    assert 1 in pair.members[2].table.supporting
    pair.run(0.1)
    assert 1 not in pair.members[2].table.supporting


def test_p8_shorter_request_keeps_the_earlier_promise(pair: Pair) -> None:
    request_from_node_1(pair, 0.7)
    request_from_node_1(pair, 0.4)
    pair.members[2].support.on_disconnected(1)
    pair.run(0.65)
    assert 1 in pair.members[2].table.supporting


def test_p8_reconnection_continues_the_epoch(pair: Pair) -> None:
    pair.members[2].support.on_disconnected(1)
    pair.run(2.0)
    assert SupportWithdrawn(1) not in pair.members[2].inputs


def test_p8_late_grant_ends_no_liveness_and_makes_requests_long_for_a_while(pair: Pair) -> None:
    member = pair.members[1]

    def lease_seconds() -> float:
        return member.table.supported_by[2][1] - last_sent_at(pair, 1)

    member.inputs.clear()
    pair.cut = {(2, 1)}
    while pair.is_supported(1, 2):
        pair.run(0.01, step=0.01)
    assert member.table.is_live(2, pair.clock(1))
    pair.cut = set()
    pair.run(1.0)
    assert lease_seconds() == pytest.approx(LEASE_SECONDS) and member.inputs == []
    pair.run(6.0, step=0.01)
    assert lease_seconds() == pytest.approx(SHORT_LEASE_SECONDS)


def test_z6_grant_expiry_is_reported_once(pair: Pair) -> None:
    member = pair.members[1]
    member.inputs.clear()
    pair.cut = {(1, 2), (2, 1)}
    pair.run(3.0)
    assert member.inputs.count(SupportExpired(2)) == 1
    assert not pair.is_supported(1, 2)
    pair.cut = set()
    pair.run(2.0)
    assert isinstance(member.inputs[-1], SupportGranted)


def test_z7_withdrawal_after_pause_waits_for_queued_messages(pair: Pair) -> None:
    member = pair.members[2]
    member.inputs.clear()
    pair.now += 5.0
    member.support.tick(pair.clock(2))
    assert SupportWithdrawn(1) not in member.support.ready().inputs
    assert member.support.wake_at <= pair.clock(2) + 0.011
    member.support.tick(pair.clock(2) + 0.011)
    assert SupportWithdrawn(1) in member.support.ready().inputs


# -- quiescence --------------------------------------------------------------------------------------------------


def quiesce(pair: Pair, *groups: int) -> None:
    for group in groups:
        pair.members[1].support.quiesced.add_leader(group, 4, [2])
        pair.members[2].support.quiesced.add_follower(group, 4, 1)


def test_z3_equal_checksums_need_no_group_list(pair: Pair) -> None:
    quiesce(pair, *range(100))
    pair.sent.clear()
    pair.run(2.0)
    assert {type(each) for each in pair.sent} == {SupportRequest, SupportGrant}


def test_z3_unlisted_quiesced_follower_is_reported_until_it_wakes(pair: Pair) -> None:
    quiesce(pair, 1, 2, 3)
    pair.members[1].support.quiesced.discard(2)
    pair.members[1].support.quiesced.add_leader(3, 5, [2])
    member = pair.members[2]
    member.inputs.clear()
    pair.run(0.5)
    assert member.inputs[0] == QuiescenceMismatch(1, (2, 3))
    assert len(member.inputs) >= 2, "the mismatch is reported until it is resolved"
    member.support.quiesced.discard(2)
    member.support.quiesced.add_follower(3, 5, 1)
    member.inputs.clear()
    pair.run(1.0)
    assert member.inputs == []


def test_z3_harmless_checksum_difference_is_queried_once(pair: Pair) -> None:
    quiesce(pair, 1)
    pair.members[1].support.quiesced.add_leader(2, 4, [2])
    pair.sent.clear()
    pair.run(2.0)
    assert len([each for each in pair.sent if type(each) is GetQuiesced]) == 1
    quiesce(pair, 3)
    pair.run(1.0)
    assert len([each for each in pair.sent if type(each) is GetQuiesced]) == 2


def test_z3_list_of_a_later_state_does_not_excuse_the_queried_one() -> None:
    manager = SupportManager(2, 1, NodeSettings(), SupportTable(), 0.0, False)
    manager.quiesced.add_follower(7, 3, 1)

    def request_without_groups(now):
        manager.on_request(1, SupportRequest(1, now, 0.7, now, 1, 0), now)
        return [each for _, each in manager.ready().messages if type(each) is GetQuiesced]

    (query,) = request_without_groups(1.0)
    manager.on_quiesced_response(1, QuiescedResponse(query.query_id, ((7, 3),)))
    assert request_without_groups(1.2)


def test_z3_unsolicited_group_list_is_ignored(pair: Pair) -> None:
    quiesce(pair, 1)
    member = pair.members[2]
    for query_id in (0, 1):
        member.support.receive(1, QuiescedResponse(query_id, ()), pair.clock(2))
        assert member.support.ready().inputs == []


# -- starvation --------------------------------------------------------------------------------------------------


def test_z8_starved_node_withdraws_later_but_counts_no_grant_for_longer(pair: Pair) -> None:
    for _ in range(2):
        pair.now += 1.2
        pair.run(1.0)
    table = pair.members[2].table
    assert table.own_margin > 2.5
    pair.cut = {(1, 2), (2, 1)}
    pair.run(LEASE_SECONDS + 0.05)
    assert not pair.is_supported(2, 1)
    pair.run(1.5)
    assert 1 in table.supporting and table.is_live(1, pair.clock(2))
    pair.run(3.0)
    assert 1 not in table.supporting and not table.is_live(1, pair.clock(2))
    assert SupportExpired(1) in pair.members[2].inputs[-2:]
