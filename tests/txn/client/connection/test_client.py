"""The client's connection handling: dialing, framing of requests, lost connections and timestamp batching."""

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.coroutine import LOCAL_NODE, Gather, Send
from argosy.node.protocol.events import Disconnected, Effects, Frame, FrameKind, PeerRole
from argosy.node.protocol.messages import Done, NotLeader
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.node.transport.heartbeat import HEARTBEAT_INTERVAL_SECONDS
from argosy.node.transport.redial import REDIAL_SECONDS
from argosy.ranges.placement.protocol.config import TIMESTAMPS_PER_REQUEST_MAX
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps, RoutesResponse, TimestampsResponse
from argosy.txn.client.connection.client import (
    DIAL_TIMEOUT_SECONDS,
    PD_REFRESH_SECONDS,
    SEED_TIMEOUT_SECONDS,
    TIMESTAMP_BATCHES_MAX,
    Client,
)
from argosy.txn.protocol.replies import ReadResponse
from argosy.txn.requests.put import Put
from tests.txn.client.connection.client_support import READ, ROUTES, ClientHarness, reply


def test_step_sends_one_frame_per_connection():
    harness = ClientHarness()
    harness.connect(1, 11)
    harness.connect(2, 12)
    harness.send(1, 2, 1)
    effects = harness.step()
    assert [(conn_id, kind, len(rows)) for conn_id, kind, rows in effects.sends] == [
        (11, FrameKind.REQUESTS, 2),
        (12, FrameKind.REQUESTS, 1),
    ]
    _, group, range_version, body = effects.sends[0][2][0]
    assert (group, range_version, decode(body)) == (4, 2, READ)
    assert not harness.step().sends
    harness.step(reply(11, (1, Done()), (3, Done())), reply(12, (2, NotLeader(4, 1))))
    assert harness.outcomes == [(Done(), NotLeader(4, 1), Done())]


@pytest.mark.parametrize("large_requests", [True, False])
def test_large_transfers_extend_the_timeout(large_requests):
    harness, large_value = ClientHarness(), bytes(1 << 20)
    harness.connect(1, 11)
    harness.send(*[1] * 8, seconds=0.8, message=Put(bytes(16), 0, b"\x10k", large_value) if large_requests else READ)
    harness.send(2, seconds=0.8)
    harness.step()
    if not large_requests:
        harness.step(reply(11, *((request_id, ReadResponse(7, (large_value,))) for request_id in range(1, 8))))
    harness.step(after=0.8)
    assert harness.outcomes == [(None,)], "only the request to the unresponsive node 2 times out; node 1 is busy"
    harness.step(after=1.1)
    assert len(harness.outcomes) == 2


def test_seeds_are_dialed_in_turn_when_no_node_is_known():
    harness = ClientHarness()
    harness.send(LOCAL_NODE)
    assert harness.step().dials == [(0, "seed")]
    assert harness.step().dials == []
    assert harness.client.wake_at == SEED_TIMEOUT_SECONDS
    assert harness.step(Disconnected(-1, 0)).dials == []
    assert harness.outcomes == [(NotLeader(4, 0),)], (
        "a request that was never sent gets a definite rejection, not a timeout"
    )
    harness.send(LOCAL_NODE)
    assert harness.step(after=REDIAL_SECONDS).dials == [(0, "other")]
    effects = harness.connect(2, 12)
    assert [conn_id for conn_id, _, _ in effects.sends] == [12]
    assert harness.client._node_by_connection == {12: 2}


def test_queued_requests_are_sent_once_the_node_is_connected():
    harness = ClientHarness()
    harness.connect(1, 11)
    harness.send(2, 2)
    assert harness.step().dials == [(2, "two")]
    assert [(conn_id, len(rows)) for conn_id, _, rows in harness.connect(2, 12).sends] == [(12, 2)]


def test_hanging_dial_is_retried():
    harness = ClientHarness()
    harness.send(LOCAL_NODE, seconds=60.0)
    harness.step()
    assert harness.step(after=SEED_TIMEOUT_SECONDS).dials == [(0, "other")]
    assert harness.step(after=DIAL_TIMEOUT_SECONDS / 2).dials == []
    assert harness.step(after=DIAL_TIMEOUT_SECONDS / 2).dials == [(0, "seed")]


def test_next_seed_is_dialed_while_the_first_hangs():
    harness = ClientHarness()
    harness.send(LOCAL_NODE)
    assert harness.step().dials == [(0, "seed")]
    assert harness.step(after=SEED_TIMEOUT_SECONDS).dials == [(0, "other")]
    assert harness.step(Disconnected(-1, 0)).dials == []
    assert not harness.outcomes, "one of the two dials is still pending"
    assert [conn_id for conn_id, _, _ in harness.connect(1, 11).sends] == [11]
    harness.step(reply(11, (1, Done())))
    assert harness.outcomes == [(Done(),)]


def test_queued_requests_fail_when_all_seeds_refuse():
    harness = ClientHarness()
    harness.send(LOCAL_NODE)
    harness.step()
    harness.step(after=SEED_TIMEOUT_SECONDS)
    harness.step(Disconnected(-1, 0))
    harness.step(Disconnected(-1, 0))
    assert harness.outcomes == [(NotLeader(4, 0),)]


def test_request_to_node_without_address_is_rejected():
    harness = ClientHarness()
    harness.connect(1, 11)
    harness.send(9)
    harness.step()
    harness.step()
    assert harness.outcomes == [(NotLeader(4, 0),)]


def test_lost_connection_fails_only_the_requests_sent_on_it():
    harness = ClientHarness()
    harness.connect(1, 11)
    harness.connect(2, 12)
    harness.send(1)
    harness.send(2)
    harness.step()
    harness.step(Disconnected(11))
    assert harness.outcomes == [(None,)]
    harness.step(reply(12, (2, Done())))
    assert harness.outcomes == [(None,), (Done(),)]


@pytest.mark.parametrize("disconnect", [Disconnected(12), Disconnected(-1, 2)])
def test_request_to_unreachable_node_is_proxied(disconnect):
    harness = ClientHarness()
    harness.connect(1, 11)
    if disconnect.conn_id == 12:
        harness.connect(2, 12)
    harness.step(disconnect, after=1.0)
    harness.send(2)
    effects = harness.step(after=1.0)
    assert effects.dials == [(2, "two")]
    ((conn_id, _, rows),) = effects.sends
    assert (conn_id, decode(rows[0][3])) == (11, ProxyRequest(2, 4, 2, encode(READ)))
    harness.step(Disconnected(-1, 2), reply(11, (rows[0][0], Done())))
    assert harness.outcomes == [(Done(),)]
    harness.connect(2, 13)
    harness.send(2)
    assert [(conn_id, decode(rows[0][3])) for conn_id, _, rows in harness.step().sends] == [(13, READ)]


def test_default_node_changes_when_its_connection_is_lost():
    harness = ClientHarness()
    harness.connect(1, 11)
    harness.connect(2, 12)
    harness.send(LOCAL_NODE)
    assert [conn_id for conn_id, _, _ in harness.step().sends] == [11]
    harness.step(Disconnected(11))
    assert harness.outcomes == [(None,)]
    harness.send(LOCAL_NODE)
    assert [conn_id for conn_id, _, _ in harness.step().sends] == [12]


def test_losing_a_superseded_connection_keeps_the_new_one():
    harness = ClientHarness()
    harness.connect(1, 11)
    harness.connect(1, 12)
    harness.step(Disconnected(11))
    harness.send(1)
    assert [conn_id for conn_id, _, _ in harness.step().sends] == [12]


def test_timed_out_request_returns_none():
    harness = ClientHarness()
    harness.connect(1, 11)
    harness.send(1, seconds=2.0)
    harness.step()
    assert harness.client.coroutines.wake_at == 2.0
    assert harness.client.wake_at == HEARTBEAT_INTERVAL_SECONDS
    harness.step(after=2.0)
    assert harness.outcomes == [(None,)]


def test_request_that_cannot_be_encoded_fails_only_its_own_task():
    harness = ClientHarness()
    harness.connect(1, 11)
    unencodable = READ.replace(read_ts=1 << 64)

    def direct_part():
        return (yield Gather((Send(1, 4, 2, unencodable, 5.0),)))

    harness.send(1, message=unencodable)
    harness.client.start_task(direct_part(), lambda result, error: harness.outcomes.append(error))
    harness.send(1)
    ((_, _, (row,)),) = harness.step().sends
    harness.step(reply(11, (row[0], Done())))
    assert list(map(type, harness.outcomes[:2])) == [OverflowError, OverflowError]
    assert harness.outcomes[2:] == [(Done(),)] and not len(harness.client.coroutines)


def test_malformed_or_unexpected_frame_closes_the_connection():
    for payload in (((1, b"\xff"),), ((1, b""),)):
        harness = ClientHarness()
        harness.connect(1, 11)
        assert harness.step(Frame(11, FrameKind.REPLIES, payload)).disconnects == [11]
    assert harness.step(Frame(11, FrameKind.RAFT, ())).disconnects == [11]


def test_hello_carries_the_cluster_id_and_pd_nodes():
    harness = ClientHarness()
    harness.connect(1, 11, b"c")
    hello = harness.client.hello()
    assert (hello.role, hello.cluster, hello.routes) == (PeerRole.CLIENT, b"c", ROUTES)


def test_client_rejects_nodes_of_another_cluster():
    harness = ClientHarness()
    harness.send(1, 2)
    assert not harness.connect(1, 11, b"c").disconnects
    effects = harness.connect(2, 12, b"d")
    assert effects.disconnects == [12] and not effects.sends
    assert harness.client.hello().cluster == b"c"
    harness.step(Disconnected(12, 2))
    harness.connect(2, 13, b"c")
    harness.step(reply(11, (1, Done())), reply(13, (2, Done())))
    assert harness.outcomes == [(Done(), Done())]


def lookups(effects: Effects) -> list[int]:
    """Return the request ids of the route lookups, which also discover the placement driver's nodes."""
    rows = [row for _, _, frame_rows in effects.sends for row in frame_rows]
    return [request_id for request_id, _, _, body in rows if type(decode(body)) is GetRoutes]


def test_active_client_periodically_discovers_new_pd_nodes():
    harness = ClientHarness()
    harness.connect(1, 11)
    harness.send(1)
    assert not lookups(harness.step()), "the handshake has just supplied the nodes"
    assert not lookups(harness.step(after=PD_REFRESH_SECONDS)), "an idle client sends no lookups"
    harness.send(1)
    (request_id,) = lookups(harness.step())
    harness.send(1)
    assert not lookups(harness.step())
    harness.step(
        reply(11, (request_id, RoutesResponse((), (), (), ((1, "one"), (4, "four"), (5, "five"))))), after=60.0
    )
    harness.step(Disconnected(11))
    harness.client.start_task(harness.client.router.call_pd(GetTimestamps(1), 60.0))
    dialed = {address for _ in range(9) for _, address in harness.step(after=1.0).dials}
    assert {"four", "five"} <= dialed


def test_other_seeds_are_tried_when_known_nodes_are_gone():
    harness = ClientHarness()
    harness.client.start_task(harness.client.router.call_pd(GetTimestamps(1), 60.0))
    assert harness.step().dials == [(0, "seed")]
    effects, dialed = harness.connect(1, 11), []
    for _ in range(20):
        rejections = [(request_id, NotLeader(0, 0)) for _, _, rows in effects.sends for request_id, *_ in rows]
        failed = [Disconnected(-1, node) for node, _ in effects.dials]
        effects = harness.step(reply(11, *rejections), *failed, after=0.2)
        dialed += [address for _, address in effects.dials]
    assert set(dialed) == {"two", "other"}
    assert dialed.count("other") == 1, "an outage must not cause the seed to be dialed repeatedly"


def test_lost_connection_triggers_a_pd_lookup():
    harness = ClientHarness()
    harness.connect(1, 11)
    harness.connect(2, 12)
    harness.step(Disconnected(12))
    harness.send(1)
    (request_id,) = lookups(harness.step())
    harness.step(reply(11, (request_id, NotLeader(0, 4, "four"))))
    assert harness.client.range_cache.address(4) == "four"
    assert harness.client.range_cache.leaders[0] == 4


def test_task_error_is_passed_to_its_callback():
    harness = ClientHarness()

    def task():
        yield from ()
        raise KeyError("mine")

    harness.client.start_task(task(), lambda result, error: harness.outcomes.append(error))
    harness.step()
    assert isinstance(harness.outcomes[0], KeyError)


class TimestampHarness(ClientHarness):
    """A client that is connected to node 1, with tasks that request timestamps from it."""

    def __init__(self) -> None:
        super().__init__()
        self.connect(1, 11)

    def request_timestamps(self, *counts: int) -> list[tuple[int, object]]:
        """Start one task per count and run a step. Returns the messages sent, with their request ids."""

        def request(count: int):
            return (yield Send(1, 0, 0, GetTimestamps(count), 5.0))

        for count in counts:
            self.client.start_task(request(count), lambda result, error: self.outcomes.append(error or result))
        return [(request_id, decode(body)) for _, _, rows in self.step().sends for request_id, _, _, body in rows]


def test_timestamp_requests_of_one_step_are_batched():
    harness = TimestampHarness()
    assert harness.request_timestamps(1, 3, 1) == [(1, GetTimestamps(5))]
    assert harness.request_timestamps(1) == [(4, GetTimestamps(1))], (
        "a later caller must not share a request that is already in flight (rule O3)"
    )
    harness.step(reply(11, (1, TimestampsResponse(100 << 16)), (4, TimestampsResponse(200 << 16))))
    assert harness.outcomes == [TimestampsResponse(number << 16) for number in (100, 101, 104, 200)]


def test_rejection_or_disconnect_fails_the_whole_timestamp_batch():
    harness = TimestampHarness()
    harness.request_timestamps(1, 1)
    harness.step(reply(11, (1, NotLeader(0, 2))))
    assert harness.outcomes == [NotLeader(0, 2)] * 2
    harness.request_timestamps(1, 1)
    harness.step(Disconnected(11))
    assert harness.outcomes[2:] == [None, None]


def test_all_timestamp_callers_fail_when_no_node_is_reachable():
    harness = ClientHarness()
    for _ in range(2):
        harness.client.start_task(
            harness.client.router.get_timestamps(1, 0.1), lambda result, error: harness.outcomes.append(result)
        )
    harness.step()
    harness.step(Disconnected(-1, 0))
    harness.step(after=5.0)
    assert harness.outcomes == [None, None]


def test_timestamp_batch_respects_the_per_request_limit():
    harness = TimestampHarness()
    limit = TIMESTAMPS_PER_REQUEST_MAX
    assert [each for _, each in harness.request_timestamps(limit, 1, limit - 1, 2)] == [
        GetTimestamps(limit),
        GetTimestamps(limit),
        GetTimestamps(2),
    ]


def test_unanswered_timestamp_batches_are_evicted():
    harness = TimestampHarness()
    for _ in range(TIMESTAMP_BATCHES_MAX + 50):
        harness.request_timestamps(1, 1)
        harness.step(after=6.0)
    assert len(harness.client._timestamp_batches) == TIMESTAMP_BATCHES_MAX
    assert harness.outcomes == [None] * (2 * TIMESTAMP_BATCHES_MAX + 100)


def test_client_with_a_relay_proxies_through_it_and_dials_nothing_else():
    harness = ClientHarness()
    harness.client = Client(["relay"], lambda: 0.5, via_relay=True)
    harness.connect(1, 11)
    harness.send(1, 2)
    effects = harness.step()
    ((conn_id, _, rows),) = effects.sends
    assert (conn_id, effects.dials) == (11, [])
    assert [decode(row[3]) for row in rows] == [READ, ProxyRequest(2, 4, 2, encode(READ))]
    harness.step(Disconnected(11, 1))
    assert harness.outcomes == [(None, None)], "both requests are ambiguous at once"
    harness.send(1, 2)
    assert harness.step().dials == [(0, "relay")]


def test_rejected_dials_back_off_and_requests_fail_definitely_meanwhile():
    harness, dials = ClientHarness(), 0
    harness.client.range_cache.update_addresses(ROUTES)
    for _ in range(300):
        harness.send(1, seconds=0.8)
        if harness.step(after=0.1).dials:
            dials += 1
            harness.step(Disconnected(-1, 1, rejected=True))
    assert 5 < dials < 15
    assert len(harness.outcomes) > 290
    assert set(harness.outcomes) == {(NotLeader(4, 0),)}, "no request times out while it waits for a dial"


def test_proxied_request_is_not_sent_again_when_the_dial_succeeds():
    harness = ClientHarness()
    harness.connect(1, 11)
    harness.step(Disconnected(-1, 2), after=1.0)
    harness.send(2, seconds=60.0)
    assert [conn_id for conn_id, _, _ in harness.step(after=1.0).sends] == [11]
    assert not harness.connect(2, 12).sends
    assert not harness.outcomes
