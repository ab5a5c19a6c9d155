"""Links over loopback: handshakes, one link for each pair, limits, and what a stranger cannot do."""

import socket
from dataclasses import replace
from itertools import product

import pytest

from argosy.node.base.config import FRAME_BYTES_MAX, HANDSHAKE_TIMEOUT_SECONDS
from argosy.node.base.errors import AddressError
from argosy.node.protocol.events import Connected, Disconnected, Frame, FrameKind, PeerRole, SendBacklog
from argosy.node.transport import connection
from argosy.node.transport import transport as link
from argosy.node.transport.frame import FrameDecoder, encode_frame
from argosy.node.transport.handshake import ALREADY_CONNECTED_MESSAGE, encode_hello, prefer_new_connection
from tests.node.support.loopback import LoopbackEndpoint, LoopbackNetwork, client_hello, node_hello, raft_row


def test_a_client_asks_and_is_answered(wired: LoopbackNetwork) -> None:
    node, client, there, here = wired.pair()
    assert client.events_of(Connected) == [Connected(here, node_hello(1))]
    assert node.events_of(Connected) == [Connected(there, replace(client_hello(), expected_node=1))]
    assert client.transport.send(here, FrameKind.REQUESTS, ((1, 2, 3, b"x"),))
    assert client.transport.send(here, FrameKind.REQUESTS, ((2, 2, 3, b"y"),))
    wired.run_until(lambda: len(node.events_of(Frame)) == 2)
    assert node.payloads(FrameKind.REQUESTS) == [((1, 2, 3, b"x"),), ((2, 2, 3, b"y"),)]
    assert node.transport.send(there, FrameKind.REPLIES, ((1, b"X"), (2, b"Y")))
    wired.run_until(lambda: client.events_of(Frame))
    assert client.events[-1] == Frame(here, FrameKind.REPLIES, ((1, b"X"), (2, b"Y")))


def test_frames_right_behind_the_welcome_are_taken(wired: LoopbackNetwork) -> None:
    client = wired.add_endpoint(client_hello())
    early = encode_frame(FrameKind.REPLIES, ((1, b"early"),))
    with socket.create_server(("127.0.0.1", 0)) as server:
        client.transport.dial(1, f"127.0.0.1:{server.getsockname()[1]}", wired.now)
        answering, _ = server.accept()
        with answering:
            answering.sendall(encode_frame(FrameKind.WELCOME, encode_hello(node_hello(1))) + early + early[:7])
            wired.run_until(lambda: client.events_of(Frame))
            answering.sendall(early[7:])
            wired.run_until(lambda: len(client.events_of(Frame)) == 2)
    assert [type(each) for each in client.events] == [Connected, Frame, Frame]


def test_a_closed_link_is_told_to_both(wired: LoopbackNetwork) -> None:
    node, client, there, here = wired.pair()
    node.transport.disconnect(there)
    wired.run_until(lambda: client.events_of(Disconnected))
    assert node.events[-1] == Disconnected(there, 0)
    assert client.events[-1] == Disconnected(here, 1)
    assert not client.transport.send(here, FrameKind.REQUESTS, ())
    assert not node.transport.send(there, FrameKind.REPLIES, ())
    node.transport.disconnect(there)


def test_nobody_answers(wired: LoopbackNetwork) -> None:
    client = wired.add_endpoint(client_hello())
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
    client.transport.dial(3, f"127.0.0.1:{port}", wired.now)
    wired.run_until(lambda: client.events)
    assert client.events == [Disconnected(-1, 3)]
    assert client.transport.last_error == "Connection refused"


def test_a_name_is_tried_at_all_its_places(wired: LoopbackNetwork) -> None:
    node = wired.add_endpoint(node_hello(1))
    port = int(node.listen().split(":")[1])
    with socket.create_server(("127.0.0.1", 0)) as taken:
        closed = taken.getsockname()[1]
    places = [(socket.AF_INET, ("127.0.0.1", closed)), (socket.AF_INET, ("127.0.0.1", port))]
    client = wired.add_endpoint(client_hello(), resolve=lambda address, done: done(places))
    client.transport.dial(1, "somewhere:1", wired.now)
    wired.run_until(client.connections)


def test_a_silent_or_strange_place_does_not_hide_the_others_of_its_name(wired: LoopbackNetwork) -> None:
    strange, node = wired.add_endpoint(node_hello(9, cluster=b"d")), wired.add_endpoint(node_hello(1))
    with socket.create_server(("127.0.0.1", 0)) as silent:
        ports = [silent.getsockname()[1], *(int(each.listen().split(":")[1]) for each in (strange, node))]
        places = [(socket.AF_INET, ("127.0.0.1", port)) for port in ports]
        client = wired.add_endpoint(client_hello(b"c"), resolve=lambda address, done: done(places))
        number = client.transport.dial(1, "somewhere:1", wired.now)
        wired.run_until_idle()
        assert client.transport.wake_at == wired.now + HANDSHAKE_TIMEOUT_SECONDS / 3
        wired.now = client.transport.wake_at
        wired.run_until(lambda: client.events)
    assert client.events == [Connected(number, node_hello(1))]


def test_other_places_are_not_tried_where_a_link_stands(wired: LoopbackNetwork) -> None:
    second, first = (
        wired.add_endpoint(node_hello(2), resolve=lambda address, done: done(places)),
        wired.add_endpoint(node_hello(1)),
    )
    places = [(socket.AF_INET, ("127.0.0.1", int(first.listen().split(":")[1])))] * 2
    first.transport.dial(2, second.listen(), wired.now)
    wired.run_until(second.connections)
    second.transport.dial(1, "somewhere:1", wired.now)
    wired.run_until_idle()
    assert [facts["why"] for _, facts in first.logged] == [ALREADY_CONNECTED_MESSAGE]
    assert second.connections() and not second.events_of(Disconnected)


def test_a_name_that_does_not_resolve(wired: LoopbackNetwork) -> None:
    client = wired.add_endpoint(
        client_hello(), resolve=lambda address, done: done(f"cannot resolve {address!r}: no such name")
    )
    client.transport.dial(4, "nowhere.invalid:1", wired.now)
    assert client.transport.wake_at == 0.0
    wired.run_until(lambda: client.events)
    assert client.events == [Disconnected(-1, 4)]
    assert client.transport.last_error == "cannot resolve 'nowhere.invalid:1': no such name"


def test_a_name_that_resolves_too_late_is_not_dialled(wired: LoopbackNetwork) -> None:
    asked = []
    client = wired.add_endpoint(client_hello(), resolve=lambda address, done: asked.append(done))
    client.transport.dial(4, "slow:1", wired.now)
    wired.now += HANDSHAKE_TIMEOUT_SECONDS
    wired.run_until(lambda: client.events)
    asked[0]([(socket.AF_INET, ("127.0.0.1", 1))])
    wired.run_until_idle()
    assert client.events == [Disconnected(-1, 4)]


@pytest.mark.parametrize(
    ("own", "theirs", "wanted", "why"),
    [
        (node_hello(1), node_hello(2, cluster=b"d"), 1, "this node belongs to cluster 63, not to 64"),
        (node_hello(1, cluster=b""), node_hello(2, cluster=b""), 1, "this node belongs to no cluster yet: if it"),
        (node_hello(1), client_hello(b"d"), 1, "this node belongs to cluster 63, not to 64"),
        (node_hello(2), node_hello(2), 2, "node 2 is this node itself, or no node"),
        (node_hello(2), node_hello(-1), 2, "node -1 is this node itself, or no node"),
    ],
)
def test_who_does_not_belong_is_refused_and_told_why(
    wired: LoopbackNetwork, own: link.Hello, theirs: link.Hello, wanted: int, why: str
) -> None:
    node, other = wired.add_endpoint(own), wired.add_endpoint(theirs)
    other.transport.dial(wanted, node.listen(), wired.now)
    wired.run_until(lambda: other.events)
    assert other.events == [Disconnected(-1, wanted)]
    assert other.transport.last_error.startswith(f"refused: {why}")
    assert node.events == []


@pytest.mark.parametrize(
    ("answers", "why"),
    [
        (node_hello(9), "node 9 answered where node 1 was expected"),
        (node_hello(1, cluster=b"d"), "who answered belongs to cluster 64, not to 63"),
        (client_hello(), "who answered is not a node"),
    ],
)
def test_who_answers_must_be_who_was_meant(wired: LoopbackNetwork, answers: link.Hello, why: str) -> None:
    client = wired.add_endpoint(client_hello(b"c"))
    with socket.create_server(("127.0.0.1", 0)) as server:
        client.transport.dial(1, f"127.0.0.1:{server.getsockname()[1]}", wired.now)
        answering, _ = server.accept()
        with answering:
            answering.sendall(encode_frame(FrameKind.WELCOME, encode_hello(answers)))
            wired.run_until(lambda: client.events)
    assert client.events == [Disconnected(-1, 1)]
    assert client.transport.last_error == why


def both_dial(wired: LoopbackNetwork) -> tuple[LoopbackEndpoint, LoopbackEndpoint]:
    first, second = wired.add_endpoint(node_hello(1)), wired.add_endpoint(node_hello(2))
    addresses = first.listen(), second.listen()
    first.transport.dial(2, addresses[1], wired.now)
    second.transport.dial(1, addresses[0], wired.now)
    return first, second


@pytest.mark.skipif(not hasattr(socket, "TCP_CONGESTION"), reason="Linux alone lets a program choose")
def test_nothing_paces_what_stays_on_this_machine(wired: LoopbackNetwork) -> None:
    for end in wired.pair()[:2]:
        (link,) = end.transport._connections.values()
        assert link.socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, 16).startswith(b"reno")


def test_two_that_dial_each_other_keep_one_link(wired: LoopbackNetwork) -> None:
    first, second = both_dial(wired)
    wired.run_until_idle()
    assert list(first.connections().values()) == [2]
    assert list(second.connections().values()) == [1]
    ours, theirs = next(iter(first.connections())), next(iter(second.connections()))
    assert first.transport._connections[ours].outbound and not second.transport._connections[theirs].outbound, (
        "the smaller node's"
    )
    assert len(first.transport._connections) == len(second.transport._connections) == 1
    assert Disconnected(-1, 1) not in second.events, "a link stands: the lost dial is nothing to tell"
    first.transport.send(ours, FrameKind.RAFT, (raft_row(b"m"),))
    wired.run_until(lambda: second.events_of(Frame))


def test_a_second_link_between_two_nodes_takes_the_place_of_the_first(wired: LoopbackNetwork) -> None:
    first, second = wired.add_endpoint(node_hello(1)), wired.add_endpoint(node_hello(2))
    address = first.listen()
    old = second.transport.dial(1, address, wired.now)
    wired.run_until(first.connections)
    wired.now += 60
    new = second.transport.dial(1, address, wired.now)
    wired.run_until(lambda: len(first.events_of(Connected)) == 2)
    wired.run_until_idle()
    assert list(first.connections().values()) == [2]
    assert second.connections() == {new: 1}
    assert Disconnected(old, 1) in second.events


def test_a_node_at_the_address_of_a_lost_one_keeps_its_links(wired: LoopbackNetwork) -> None:
    first, third = wired.add_endpoint(node_hello(1)), wired.add_endpoint(node_hello(3))
    address = third.listen()
    standing = first.transport.dial(3, address, wired.now)
    wired.run_until(first.connections)
    first.transport.dial(2, address, wired.now)
    wired.run_until(lambda: Disconnected(-1, 2) in first.events)
    wired.run_until_idle()
    assert first.transport.last_error == "refused: node 3 answered where node 2 was expected"
    assert first.connections() == {standing: 3}
    assert list(third.connections().values()) == [1]


def test_nodes_that_have_changed_places_find_each_other(wired: LoopbackNetwork) -> None:
    ends = [wired.add_endpoint(node_hello(node)) for node in (1, 2, 3)]
    places = [end.listen() for end in ends]
    for end, place in zip(ends, places, strict=True):
        end.hello = replace(end.hello, address=place)
    for end, (node, place) in product(ends, enumerate((places[2], places[0], places[1]), 1)):
        if node != end.hello.node:
            end.transport.dial(node, place, wired.now)
    wired.run_until(lambda: all(len(set(end.connections().values())) == 2 for end in ends))


def test_a_restarted_node_is_taken_at_once(wired: LoopbackNetwork) -> None:
    first, second = wired.add_endpoint(node_hello(1)), wired.add_endpoint(node_hello(2))
    address = first.listen()
    second.transport.dial(1, address, wired.now)
    wired.run_until(first.connections)
    again = wired.add_endpoint(node_hello(2, incarnation=2))
    again.transport.dial(1, address, wired.now)
    wired.run_until(again.connections)
    wired.run_until_idle()
    assert list(first.connections().values()) == [2]
    assert not second.connections()
    late = wired.add_endpoint(node_hello(2, incarnation=1))
    late.transport.dial(1, address, wired.now)
    wired.run_until(lambda: late.events)
    assert late.transport.last_error == f"refused: {ALREADY_CONNECTED_MESSAGE}"


@pytest.mark.parametrize(
    ("own", "other", "old", "new", "seconds", "stays"),
    [
        (1, 2, (5, True), (6, True), 0.0, True),  # it restarted
        (1, 2, (5, True), (4, True), 99.0, False),  # late, from a former life
        (1, 2, (5, True), (5, True), 0.0, True),  # the same side dialled again
        (1, 2, (5, True), (5, False), 0.0, False),  # both dialled: the smaller node's stays
        (1, 2, (5, False), (5, True), 0.0, True),
        (2, 1, (5, True), (5, False), 0.0, True),
        (2, 1, (5, False), (5, True), 0.0, False),
        (1, 2, (5, True), (5, False), 2.5, True),  # not at once: the other side has lost the old one
    ],
)
def test_which_of_two_links_stays(
    own: int, other: int, old: tuple[int, bool], new: tuple[int, bool], seconds: float, stays: bool
) -> None:
    assert prefer_new_connection(own, other, old, new, seconds) == stays


def test_what_the_kernel_does_not_take_follows_in_order(wired: LoopbackNetwork) -> None:
    node, client, there, _ = wired.pair()
    rows = [((copy, bytes([copy]) * 300_000),) for copy in range(30)]
    for row in rows:
        assert node.transport.send(there, FrameKind.REPLIES, row)
        node.transport.flush(wired.now)
    assert node.transport._connections[there].write_events
    wired.run_until(lambda: len(client.events_of(Frame)) == 30)
    assert client.payloads(FrameKind.REPLIES) == rows
    wired.run_until_idle()
    assert not node.transport._connections[there].write_events


def test_who_takes_a_full_outbox_gets_all_but_what_raft_sends_again(
    wired: LoopbackNetwork, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection, "OUTBOX_BYTES_MAX", 1 << 20)
    first, second = both_dial(wired)
    wired.run_until_idle()
    ours = next(iter(first.connections()))
    rows = tuple((copy, bytes([copy]) * (1 << 20)) for copy in range(20))
    assert first.transport.send(ours, FrameKind.REPLIES, rows)
    first.transport.flush(wired.now)
    assert first.transport.send(ours, FrameKind.SUPPORT, (b"s",))
    assert not first.transport.send(ours, FrameKind.RAFT, (raft_row(b"lost"),))
    assert first.transport.send(ours, FrameKind.REPLIES, rows[:1])
    wired.run_until(lambda: second.payloads(FrameKind.REPLIES)[-1:] == [rows[:1]])
    assert sum(second.payloads(FrameKind.REPLIES), ()) == rows + rows[:1]
    assert second.payloads(FrameKind.SUPPORT) == [(b"s",)]
    assert first.transport.send(ours, FrameKind.RAFT, (raft_row(b"m"),))
    wired.run_until(lambda: second.payloads(FrameKind.RAFT))
    assert second.payloads(FrameKind.RAFT) == [(raft_row(b"m"),)]


def test_who_rested_before_it_sends_much_is_not_taken_for_stuck(
    wired: LoopbackNetwork, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection, "OUTBOX_BYTES_MAX", 1 << 20)
    _, client, _, here = wired.pair()
    wired.now += 60
    client.transport.send(here, FrameKind.REQUESTS, tuple((copy, 2, 3, bytes(1 << 20)) for copy in range(20)))
    client.transport.flush(wired.now)
    assert {type(event) for event in client.transport.poll(wired.now)} == {SendBacklog}
    assert client.transport.send(here, FrameKind.REQUESTS, ((20, 2, 3, b"x"),))


def test_a_reply_too_large_for_any_frame_ends_the_link_not_the_node(wired: LoopbackNetwork) -> None:
    node, client, there, here = wired.pair()
    assert not node.transport.send(there, FrameKind.REPLIES, ((1, b"x" * FRAME_BYTES_MAX),))
    wired.run_until(lambda: client.events_of(Disconnected))
    assert client.events[-1] == Disconnected(here, 1)


@pytest.mark.parametrize(
    ("address", "why"),
    [
        ("0.0.0.0:0", "other machines can reach 0.0.0.0:0"),
        ("[::]:0", "other machines can reach"),
        ("127.0.0.1", "is not an address: write host:port"),
        ("::1:80", "for IPv6"),
        ("127.0.0.1:65536", "a port is at most 65535"),
        ("127.0.0.1:²", "is not an address"),
        (":80", "is not an address"),
        ("256.1.1.1.invalid:80", "cannot resolve"),
        ("203.0.113.1:80", "other machines can reach"),
    ],
)
def test_addresses_that_are_not_listened_at(wired: LoopbackNetwork, address: str, why: str) -> None:
    end = wired.add_endpoint(node_hello(1))
    with pytest.raises(AddressError) as raised:
        end.transport.listen(address)
    assert why in str(raised.value)


def test_a_port_in_use_is_named(wired: LoopbackNetwork) -> None:
    address = wired.add_endpoint(node_hello(1)).listen()
    with pytest.raises(AddressError, match=f"cannot listen at {address}: Address already in use"):
        wired.add_endpoint(node_hello(2)).transport.listen(address)


def test_insecure_listens_anywhere(wired: LoopbackNetwork) -> None:
    end = wired.add_endpoint(node_hello(1))
    assert end.transport.listen("0.0.0.0:0", insecure=True).startswith("0.0.0.0:")


def test_a_refusal_without_a_text_is_one_too(wired: LoopbackNetwork) -> None:
    client = wired.add_endpoint(client_hello())
    with socket.create_server(("127.0.0.1", 0)) as server:
        client.transport.dial(1, f"127.0.0.1:{server.getsockname()[1]}", wired.now)
        answering, _ = server.accept()
        with answering:
            answering.sendall(encode_frame(FrameKind.REFUSED, (1, 2)))
            wired.run_until(lambda: client.events)
    assert client.transport.last_error == "refused"


def test_who_hangs_up_on_all_is_known_to_be_gone(wired: LoopbackNetwork) -> None:
    node, client, _, here = wired.pair()
    address = node.transport._listener.address  # type: ignore[union-attr]
    node.transport.disconnect_all()
    wired.run_until(lambda: client.events_of(Disconnected))
    assert client.events[-1] == Disconnected(here, 1)
    client.transport.dial(1, address, wired.now)
    wired.run_until(lambda: client.events[-1] == Disconnected(-1, 1))
    assert client.transport.last_error == "Connection refused"


def test_close_in_the_middle_of_everything(wired: LoopbackNetwork) -> None:
    _, client, _, here = wired.pair()
    client.transport.send(here, FrameKind.REQUESTS, ((1, 1, 1, b""),))
    client.transport.dial(2, "127.0.0.1:1", wired.now)
    client.transport.disconnect(here)
    client.transport.close()
    wired.endpoints.remove(client)


def test_a_connection_is_never_written_to_after_its_end() -> None:
    lonely = connection.Connection(1, 2, outbound=True, deadline=0.0)
    assert not lonely.write(0.0), "nothing waits: no socket is touched"
    assert isinstance(lonely.decoder, FrameDecoder)
    assert PeerRole(2) is PeerRole.CLIENT
