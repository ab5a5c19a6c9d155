"""Frames of a client: who is dialled, what leaves on which link, what a lost link means."""

import pytest

from argosy.node.base.codec import decode, encode
from argosy.node.base.coroutine import LOCAL_NODE, Gather, Send
from argosy.node.protocol.events import Connected, Disconnected, Effects, Frame, FrameKind, Hello, PeerRole
from argosy.node.protocol.messages import Done, NotLeader
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.node.transport.heartbeat import HEARTBEAT_INTERVAL_SECONDS
from argosy.ranges.placement.protocol.config import TIMESTAMPS_PER_REQUEST_MAX
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps, RoutesResponse, TimestampsResponse
from argosy.txn.client.client import (
    DIAL_TIMEOUT_SECONDS,
    PD_REFRESH_SECONDS,
    REDIAL_SECONDS,
    SEED_TIMEOUT_SECONDS,
    TIMESTAMP_BATCHES_MAX,
    Client,
)
from argosy.txn.protocol.replies import ReadResponse
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import ReadRequest

ROUTES = ((1, "one"), (2, "two"))
QUESTION = ReadRequest((b"\x10k",), 7)


class Played:
    def __init__(self) -> None:
        self.client = Client(["seed", "other"], lambda: 0.5)
        self.told: list[object] = []
        self.now = 0.0

    def ask(self, *nodes: int, seconds: float = 5.0, question: object = QUESTION) -> None:
        def one(node: int):
            return (yield Send(node, 4, 2, question, seconds))

        def flow():
            return (yield from Gather(tuple(one(node) for node in nodes)))

        self.client.start_task(flow(), lambda result, error: self.told.append(error or result))

    def step(self, *events, after: float = 0.0) -> Effects:
        self.now += after
        return self.client.step(self.now, events)

    def up(self, node: int, link: int, cluster: bytes = b"") -> Effects:
        return self.step(Connected(link, Hello(PeerRole.NODE, cluster, node, 1, dict(ROUTES)[node], ROUTES)))


def reply(link: int, *rows) -> Frame:
    return Frame(link, FrameKind.REPLIES, tuple((copy, encode(message)) for copy, message in rows))


def test_a_step_sends_one_frame_on_each_link():
    played = Played()
    played.up(1, 11)
    played.up(2, 12)
    played.ask(1, 2, 1)
    effects = played.step()
    assert [(link, kind, len(rows)) for link, kind, rows in effects.sends] == [
        (11, FrameKind.REQUESTS, 2),
        (12, FrameKind.REQUESTS, 1),
    ]
    _, group, span, body = effects.sends[0][2][0]
    assert (group, span, decode(body)) == (4, 2, QUESTION)
    assert not played.step().sends
    played.step(reply(11, (1, Done()), (3, Done())), reply(12, (2, NotLeader(4, 1))))
    assert played.told == [(Done(), NotLeader(4, 1), Done())]


@pytest.mark.parametrize("asks", [True, False])
def test_many_bytes_are_not_taken_for_silence(asks):
    played, many = Played(), bytes(1 << 20)
    played.up(1, 11)
    played.ask(*[1] * 8, seconds=0.8, question=Put(bytes(16), 0, b"\x10k", many) if asks else QUESTION)
    played.ask(2, seconds=0.8)
    played.step()
    if not asks:
        played.step(reply(11, *((copy, ReadResponse(7, (many,))) for copy in range(1, 8))))
    played.step(after=0.8)
    assert played.told == [(None,)], "the other one is silent, and node 1 busy"
    played.step(after=1.1)
    assert len(played.told) == 2


def test_nobody_known_means_the_seeds_in_turn():
    played = Played()
    played.ask(LOCAL_NODE)
    assert played.step().dials == [(0, "seed")]
    assert played.step().dials == []
    assert played.client.wake_at == SEED_TIMEOUT_SECONDS
    assert played.step(Disconnected(-1, 0)).dials == []
    assert played.told == [(NotLeader(4, 0),)], "what never left is told so, not silence"
    played.ask(LOCAL_NODE)
    assert played.step(after=REDIAL_SECONDS).dials == [(0, "other")]
    effects = played.up(2, 12)
    assert [link for link, _, _ in effects.sends] == [12]
    assert played.client.is_connected()


def test_a_node_is_dialled_by_its_address_and_what_waits_goes_when_it_is_up():
    played = Played()
    played.up(1, 11)
    played.ask(2, 2)
    assert played.step().dials == [(2, "two")]
    assert [(link, len(rows)) for link, _, rows in played.up(2, 12).sends] == [(12, 2)]


def test_a_dial_that_never_ends_is_made_again():
    played = Played()
    played.ask(LOCAL_NODE, seconds=60.0)
    played.step()
    assert played.step(after=SEED_TIMEOUT_SECONDS).dials == [(0, "other")]
    assert played.step(after=DIAL_TIMEOUT_SECONDS / 2).dials == []
    assert played.step(after=DIAL_TIMEOUT_SECONDS / 2).dials == [(0, "seed")]


def test_a_silent_seed_is_not_waited_for_alone():
    played = Played()
    played.ask(LOCAL_NODE)
    assert played.step().dials == [(0, "seed")]
    assert played.step(after=SEED_TIMEOUT_SECONDS).dials == [(0, "other")]
    assert played.step(Disconnected(-1, 0)).dials == []
    assert not played.told, "one of the two has not refused"
    assert [link for link, _, _ in played.up(1, 11).sends] == [11]
    played.step(reply(11, (1, Done())))
    assert played.told == [(Done(),)]


def test_what_waits_is_told_when_all_seeds_have_refused():
    played = Played()
    played.ask(LOCAL_NODE)
    played.step()
    played.step(after=SEED_TIMEOUT_SECONDS)
    played.step(Disconnected(-1, 0))
    played.step(Disconnected(-1, 0))
    assert played.told == [(NotLeader(4, 0),)]


def test_a_node_without_an_address_cannot_be_sent_to():
    played = Played()
    played.up(1, 11)
    played.ask(9)
    played.step()
    played.step()
    assert played.told == [(NotLeader(4, 0),)]


def test_a_lost_link_is_silence_for_what_has_left_and_for_nothing_else():
    played = Played()
    played.up(1, 11)
    played.up(2, 12)
    played.ask(1)
    played.ask(2)
    played.step()
    played.step(Disconnected(11))
    assert played.told == [(None,)]
    played.step(reply(12, (2, Done())))
    assert played.told == [(None,), (Done(),)]


@pytest.mark.parametrize("lost", [Disconnected(12), Disconnected(-1, 2)])
def test_another_node_passes_on_what_is_for_one_without_a_link(lost):
    played = Played()
    played.up(1, 11)
    if lost.conn_id == 12:
        played.up(2, 12)
    played.step(lost, after=1.0)
    played.ask(2)
    effects = played.step(after=1.0)
    assert effects.dials == [(2, "two")]
    ((link, _, rows),) = effects.sends
    assert (link, decode(rows[0][3])) == (11, ProxyRequest(2, 4, 2, encode(QUESTION)))
    played.step(Disconnected(-1, 2), reply(11, (rows[0][0], Done())))
    assert played.told == [(Done(),)]
    played.up(2, 13)
    played.ask(2)
    assert [(link, decode(rows[0][3])) for link, _, rows in played.step().sends] == [(13, QUESTION)]


def test_any_node_is_another_one_when_its_link_is_lost():
    played = Played()
    played.up(1, 11)
    played.up(2, 12)
    played.ask(LOCAL_NODE)
    assert [link for link, _, _ in played.step().sends] == [11]
    played.step(Disconnected(11))
    assert played.told == [(None,)]
    played.ask(LOCAL_NODE)
    assert [link for link, _, _ in played.step().sends] == [12]


def test_an_older_link_to_the_same_node_may_go():
    played = Played()
    played.up(1, 11)
    played.up(1, 12)
    played.step(Disconnected(11))
    played.ask(1)
    assert [link for link, _, _ in played.step().sends] == [12]


def test_time_that_is_over_is_silence():
    played = Played()
    played.up(1, 11)
    played.ask(1, seconds=2.0)
    played.step()
    assert played.client.coroutines.wake_at == 2.0
    assert played.client.wake_at == HEARTBEAT_INTERVAL_SECONDS
    played.step(after=2.0)
    assert played.told == [(None,)]


def test_a_frame_that_is_no_answer_ends_the_link():
    for payload in (((1, b"\xff"),), ((1, b""),)):
        played = Played()
        played.up(1, 11)
        assert played.step(Frame(11, FrameKind.REPLIES, payload)).disconnects == [11]
    assert played.step(Frame(11, FrameKind.RAFT, ())).disconnects == [11]


def test_a_client_says_what_it_knows_of_group_zero():
    played = Played()
    played.up(1, 11, b"c")
    hello = played.client.hello()
    assert (hello.role, hello.cluster, hello.routes) == (PeerRole.CLIENT, b"c", ROUTES)


def test_a_client_stays_with_the_cluster_that_it_met_first():
    played = Played()
    played.ask(1, 2)
    assert not played.up(1, 11, b"c").disconnects
    effects = played.up(2, 12, b"d")
    assert effects.disconnects == [12] and not effects.sends
    assert played.client.hello().cluster == b"c"
    played.step(Disconnected(12, 2))
    played.up(2, 13, b"c")
    played.step(reply(11, (1, Done())), reply(13, (2, Done())))
    assert played.told == [(Done(), Done())]


def lookups(effects: Effects) -> list[int]:
    """The copies of questions where group 0 is."""
    rows = [row for _, _, some in effects.sends for row in some]
    return [copy for copy, _, _, body in rows if type(decode(body)) is GetRoutes]


def test_who_works_on_learns_of_new_nodes_before_the_last_known_one_dies():
    played = Played()
    played.up(1, 11)
    played.ask(1)
    assert not lookups(played.step()), "whom it has just met has told it"
    assert not lookups(played.step(after=PD_REFRESH_SECONDS)), "who does nothing asks nothing"
    played.ask(1)
    (copy,) = lookups(played.step())
    played.ask(1)
    assert not lookups(played.step())
    played.step(reply(11, (copy, RoutesResponse((), (), (), ((1, "one"), (4, "four"), (5, "five"))))), after=60.0)
    played.step(Disconnected(11))
    played.client.start_task(played.client.router.call_pd(GetTimestamps(1), 60.0))
    dialled = {address for _ in range(9) for _, address in played.step(after=1.0).dials}
    assert {"four", "five"} <= dialled


def test_a_seed_that_knows_only_who_is_gone_is_not_the_last():
    played = Played()
    played.client.start_task(played.client.router.call_pd(GetTimestamps(1), 60.0))
    assert played.step().dials == [(0, "seed")]
    effects, dialled = played.up(1, 11), []
    for _ in range(20):
        asked = [(copy, NotLeader(0, 0)) for _, _, rows in effects.sends for copy, *_ in rows]
        failed = [Disconnected(-1, node) for node, _ in effects.dials]
        effects = played.step(reply(11, *asked), *failed, after=0.2)
        dialled += [address for _, address in effects.dials]
    assert set(dialled) == {"two", "other"}
    assert dialled.count("other") == 1, "an outage is no reason to dial again and again"


def test_a_lost_link_has_a_client_ask_where_group_zero_is_now():
    played = Played()
    played.up(1, 11)
    played.up(2, 12)
    played.step(Disconnected(12))
    played.ask(1)
    (copy,) = lookups(played.step())
    played.step(reply(11, (copy, NotLeader(0, 4, "four"))))
    assert played.client.range_cache.address(4) == "four"
    assert played.client.range_cache.leaders[0] == 4


def test_an_error_of_a_flow_is_its_callers():
    played = Played()

    def flow():
        yield from ()
        raise KeyError("mine")

    played.client.start_task(flow(), lambda result, error: played.told.append(error))
    played.step()
    assert isinstance(played.told[0], KeyError)


class Ticking(Played):
    """A client with a link to node 1, and flows that want ticks of it."""

    def __init__(self) -> None:
        super().__init__()
        self.up(1, 11)

    def want(self, *counts: int) -> list[tuple[int, object]]:
        """Each count is a flow's; the messages that leave in the step, with their copies."""

        def one(count: int):
            return (yield Send(1, 0, 0, GetTimestamps(count), 5.0))

        for count in counts:
            self.client.start_task(one(count), lambda result, error: self.told.append(error or result))
        return [(copy, decode(body)) for _, _, rows in self.step().sends for copy, _, _, body in rows]


def test_all_ticks_of_a_step_are_one_message_and_each_flow_gets_its_own():
    played = Ticking()
    assert played.want(1, 3, 1) == [(1, GetTimestamps(5))]
    assert played.want(1) == [(4, GetTimestamps(1))], "one asked after that has left does not answer (O3)"
    played.step(reply(11, (1, TimestampsResponse(100 << 16)), (4, TimestampsResponse(200 << 16))))
    assert played.told == [TimestampsResponse(number << 16) for number in (100, 101, 104, 200)]


def test_a_refusal_or_a_lost_link_is_everybodys():
    played = Ticking()
    played.want(1, 1)
    played.step(reply(11, (1, NotLeader(0, 2))))
    assert played.told == [NotLeader(0, 2)] * 2
    played.want(1, 1)
    played.step(Disconnected(11))
    assert played.told[2:] == [None, None]


def test_ticks_that_nobody_can_be_asked_for_are_told_so_to_all():
    played = Played()
    for _ in range(2):
        played.client.start_task(
            played.client.router.get_timestamps(1, 0.1), lambda result, error: played.told.append(result)
        )
    played.step()
    played.step(Disconnected(-1, 0))
    played.step(after=5.0)
    assert played.told == [None, None]


def test_a_message_asks_for_no_more_ticks_than_one_may():
    played = Ticking()
    most = TIMESTAMPS_PER_REQUEST_MAX
    assert [each for _, each in played.want(most, 1, most - 1, 2)] == [
        GetTimestamps(most),
        GetTimestamps(most),
        GetTimestamps(2),
    ]


def test_who_shares_and_is_never_answered_is_forgotten():
    played = Ticking()
    for _ in range(TIMESTAMP_BATCHES_MAX + 50):
        played.want(1, 1)
        played.step(after=6.0)
    assert len(played.client._timestamp_batches) == TIMESTAMP_BATCHES_MAX
    assert played.told == [None] * (2 * TIMESTAMP_BATCHES_MAX + 100)
