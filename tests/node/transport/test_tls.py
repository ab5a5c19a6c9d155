"""TLS on links: both sides prove that they belong to the cluster, and a client's proof is none of a node."""

import socket
import stat
from pathlib import Path

import pytest

from argosy.node.base.errors import AddressError, Malformed, NodeError
from argosy.node.protocol.events import Connected, Disconnected, Frame, FrameKind
from argosy.node.transport.certificates import create_ca, create_certificate, read_certificates
from argosy.node.transport.frame import encode_frame
from argosy.node.transport.handshake import encode_hello
from argosy.node.transport.tls import READ_BYTES_MAX, TlsContexts, TlsPipe
from tests.node.support.loopback import LoopbackNetwork, client_hello, node_hello, raft_row


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """`ours` holds a node's and a client's certificate of one authority, `theirs` those of another."""
    top = tmp_path_factory.mktemp("tls")
    for name in ("ours", "theirs"):
        create_ca(top / f"{name}-authority")
        create_certificate(top / f"{name}-authority", top / name)
        create_certificate(top / f"{name}-authority", top / name, "client", is_node=False)
    return top


@pytest.fixture(scope="module")
def ours(folder: Path) -> TlsContexts:
    return TlsContexts(folder / "ours")


def test_nodes_and_clients_talk(wired: LoopbackNetwork, ours: TlsContexts, folder: Path) -> None:
    first, second = wired.add_endpoint(node_hello(1), ours), wired.add_endpoint(node_hello(2), ours)
    client = wired.add_endpoint(client_hello(), TlsContexts(folder / "ours", "client"))
    address = first.transport.listen("0.0.0.0:0").replace("0.0.0.0", "127.0.0.1")
    second.transport.dial(1, address, wired.now)
    asking = client.transport.dial(1, address, wired.now)
    wired.run_until(lambda: len(first.connections()) == 2 and second.connections() and client.connections())
    client.transport.send(asking, FrameKind.REQUESTS, ((1, 2, 3, b"x" * 3 * READ_BYTES_MAX),))
    wired.run_until(lambda: first.events_of(Frame))
    answering = first.events_of(Frame)[0].conn_id
    assert first.payloads(FrameKind.REQUESTS) == [((1, 2, 3, b"x" * 3 * READ_BYTES_MAX),)]
    first.transport.send(answering, FrameKind.REPLIES, ((1, b"y" * 5_000_000),))
    wired.run_until(lambda: client.events_of(Frame))
    assert client.payloads(FrameKind.REPLIES) == [((1, b"y" * 5_000_000),)]
    first.transport.disconnect(answering)
    wired.run_until(lambda: client.events_of(Disconnected))
    assert second.connections()


def test_many_small_frames_keep_their_order(wired: LoopbackNetwork, ours: TlsContexts) -> None:
    first, second = wired.add_endpoint(node_hello(1), ours), wired.add_endpoint(node_hello(2), ours)
    link = second.transport.dial(1, first.listen(), wired.now)
    wired.run_until(second.connections)
    for number in range(200):
        second.transport.send(link, FrameKind.RAFT, (raft_row(b"m" * number),))
        if number % 7 == 0:
            second.transport.flush(wired.now)
    wired.run_until(lambda: len(first.events_of(Frame)) == 200)
    assert [len(payload[0][-1][0].body) for payload in first.payloads(FrameKind.RAFT)] == list(range(200))


def test_a_client_cannot_stand_for_a_node(wired: LoopbackNetwork, ours: TlsContexts, folder: Path) -> None:
    node, fraud = (
        wired.add_endpoint(node_hello(1), ours),
        wired.add_endpoint(node_hello(2), TlsContexts(folder / "ours", "client")),
    )
    fraud.transport.dial(1, node.listen(), wired.now)
    wired.run_until(lambda: fraud.events)
    assert fraud.transport.last_error == "refused: the certificate is not that of a node"
    assert not node.events


def test_a_client_cannot_answer_for_a_node(wired: LoopbackNetwork, ours: TlsContexts, folder: Path) -> None:
    fraud, node = (
        wired.add_endpoint(node_hello(1), TlsContexts(folder / "ours", "client")),
        wired.add_endpoint(node_hello(2), ours),
    )
    node.transport.dial(1, fraud.listen(), wired.now)
    wired.run_until(lambda: node.events)
    assert node.events == [Disconnected(-1, 1)]
    assert node.transport.last_error.startswith("TLS: ")


@pytest.mark.parametrize("name", ["node", "client"])
def test_another_authority_proves_nothing(wired: LoopbackNetwork, ours: TlsContexts, folder: Path, name: str) -> None:
    node, foreign = (
        wired.add_endpoint(node_hello(1), ours),
        wired.add_endpoint(node_hello(2), TlsContexts(folder / "theirs", name)),
    )
    foreign.transport.dial(1, node.listen(), wired.now)
    wired.run_until(lambda: foreign.events and node.logged)
    assert foreign.events_of(Connected) == node.events_of(Connected) == []


def test_who_is_refused_for_a_certificate_hears_what_is_wrong_with_it(
    wired: LoopbackNetwork, ours: TlsContexts, folder: Path
) -> None:
    old, mixed = folder / "old", folder / "mixed"
    create_certificate(folder / "ours-authority", old, days=0)
    create_certificate(folder / "theirs-authority", mixed)
    (mixed / "ca.crt").write_bytes((folder / "ours" / "ca.crt").read_bytes())
    node = wired.add_endpoint(node_hello(1), ours)
    address = node.listen()
    for place, why in (
        (old, "our certificate has ended: make a new one with `argosy cert`"),
        (mixed, "the other side has another authority than our certificate"),
        (folder / "theirs", "the other side's certificate does not hold here"),
    ):
        refused = wired.add_endpoint(node_hello(2), TlsContexts(place))
        refused.transport.dial(1, address, wired.now)
        wired.run_until(lambda refused=refused: refused.events)
        assert why in refused.transport.last_error
    node.transport.dial(3, wired.add_endpoint(node_hello(3), TlsContexts(old)).listen(), wired.now)
    wired.run_until(lambda: node.events)
    assert node.transport.last_error.endswith("certificate has expired")


@pytest.mark.parametrize("alert", [b"\x01\x00", b"\x02\xc8"], ids=["closed", "unknown"])
def test_who_ends_the_handshake_for_no_known_reason_is_no_proof(ours: TlsContexts, alert: bytes) -> None:
    pipe = TlsPipe(ours.client_context, server_side=False)
    pipe.receive(b"")
    with pytest.raises(Malformed, match="TLS: "):
        pipe.receive(b"\x15\x03\x03\x00\x02" + alert)


def test_plain_bytes_to_a_tls_port_close_that_link_only(wired: LoopbackNetwork, ours: TlsContexts) -> None:
    node, other = wired.add_endpoint(node_hello(1), ours), wired.add_endpoint(node_hello(2), ours)
    address = node.listen()
    other.transport.dial(1, address, wired.now)
    wired.run_until(node.connections)
    with socket.socket() as stranger:
        host, port = address.split(":")
        stranger.connect((host, int(port)))
        stranger.sendall(encode_frame(FrameKind.HELLO, encode_hello(client_hello())))
        wired.run_until(lambda: node.logged)
    assert node.connections()


def test_tls_to_a_plain_port_fails(wired: LoopbackNetwork, ours: TlsContexts) -> None:
    plain, other = wired.add_endpoint(node_hello(1)), wired.add_endpoint(node_hello(2), ours)
    other.transport.dial(1, plain.listen(), wired.now)
    wired.run_until(lambda: other.events)
    assert other.events == [Disconnected(-1, 1)]
    assert not plain.events


def test_a_plain_client_learns_nothing_from_a_tls_port(wired: LoopbackNetwork, ours: TlsContexts) -> None:
    node, plain = wired.add_endpoint(node_hello(1), ours), wired.add_endpoint(client_hello())
    plain.transport.dial(1, node.listen(), wired.now)
    wired.run_until(lambda: plain.events)
    assert plain.events == [Disconnected(-1, 1)]


def test_damaged_tls_bytes_are_malformed(ours: TlsContexts) -> None:
    here, there = TlsPipe(ours.client_context, server_side=False), TlsPipe(ours.server_context, server_side=True)
    here.receive(b"")
    while not (here.established and there.established):
        there.receive(here.outgoing())
        here.receive(there.outgoing())
    here.send(b"plain")
    sent = bytearray(here.outgoing())
    assert b"plain" not in sent
    assert TlsPipe.receive(there, bytes(sent)) == b"plain"
    here.send(b"plain")
    sent = bytearray(here.outgoing())
    sent[-1] ^= 1
    with pytest.raises(Malformed, match="TLS"):
        there.receive(bytes(sent))


def test_missing_or_senseless_files_are_named(folder: Path, tmp_path: Path) -> None:
    with pytest.raises(NodeError, match=r"TLS needs .*ca\.crt, which is not there"):
        TlsContexts(tmp_path)
    for name in ("ca.crt", "node.crt", "node.key"):
        (tmp_path / name).write_text("nonsense")
    with pytest.raises(NodeError, match="cannot be used"):
        TlsContexts(tmp_path)
    with pytest.raises(NodeError, match="cannot be used"):
        TlsContexts("x" * 300)  # as a folder that this process may not look into
    with pytest.raises(NodeError, match="holds no authority"):
        create_certificate(tmp_path, tmp_path / "new")


def test_keys_are_for_their_owner_only_and_never_overwritten(folder: Path) -> None:
    for key in (folder / "ours" / "node.key", folder / "ours-authority" / "ca.key"):
        assert stat.S_IMODE(key.stat().st_mode) == 0o600
    with pytest.raises(NodeError, match="not overwritten"):
        create_ca(folder / "ours-authority")
    key, certificate = ((folder / "ours" / name).read_bytes() for name in ("node.key", "node.crt"))
    assert not create_certificate(folder / "ours-authority", folder / "ours")
    assert (folder / "ours" / "node.key").read_bytes() == key
    assert (folder / "ours" / "node.crt").read_bytes() != certificate
    assert (folder / "ours" / "node.crt").stat().st_mode & stat.S_IROTH, "the node may run as another user"
    TlsContexts(folder / "ours")


def test_a_key_that_is_none_is_not_certified(folder: Path, tmp_path: Path) -> None:
    (tmp_path / "node.key").write_text("nonsense")
    with pytest.raises(NodeError, match=r"node\.key is not a key that can be used"):
        create_certificate(folder / "ours-authority", tmp_path)


def test_a_folder_holds_certificates_of_an_authority_that_it_trusts(folder: Path, tmp_path: Path) -> None:
    authorities = [folder / f"{name}-authority" for name in ("ours", "theirs")]
    create_certificate(authorities[0], tmp_path)
    with pytest.raises(NodeError, match="another authority"):
        create_certificate(authorities[1], tmp_path, "client", is_node=False)
    (tmp_path / "ca.crt").write_bytes(b"".join((each / "ca.crt").read_bytes() for each in authorities))
    create_certificate(authorities[1], tmp_path, "client", is_node=False)
    TlsContexts(tmp_path, "client")


@pytest.mark.parametrize("newer_first", [False, True])
def test_an_authority_can_be_replaced_while_both_are_trusted(
    wired: LoopbackNetwork, folder: Path, newer_first: bool
) -> None:
    authorities = ["theirs", "ours"] if newer_first else ["ours", "theirs"]
    trusted = b"".join((folder / f"{name}-authority" / "ca.crt").read_bytes() for name in authorities)
    ends = []
    for node, name in enumerate(authorities, 1):
        place = folder / f"{name}-both-{newer_first}"
        create_certificate(folder / f"{name}-authority", place)
        (place / "ca.crt").write_bytes(trusted)
        ends.append(wired.add_endpoint(node_hello(node), TlsContexts(place)))
        assert [each.file for each in read_certificates(place)] == ["ca.crt", "ca.crt", "node.crt"]
    ends[0].transport.dial(2, ends[1].listen(), wired.now)
    wired.run_until(lambda: ends[0].events)
    assert ends[0].connections(), ends[0].transport.last_error


def test_a_place_where_no_certificate_can_be_written_is_told(folder: Path) -> None:
    with pytest.raises(NodeError, match=r"/dev/null/new cannot be made: Not a directory"):
        create_ca("/dev/null/new")
    with pytest.raises(NodeError, match=r"cannot be written: "):
        create_certificate(folder / "ours-authority", folder / "ours", "no/such")


def test_with_tls_every_address_may_be_listened_at(wired: LoopbackNetwork, ours: TlsContexts) -> None:
    assert wired.add_endpoint(node_hello(1), ours).transport.listen("0.0.0.0:0").startswith("0.0.0.0:")
    with pytest.raises(AddressError, match="other machines"):
        wired.add_endpoint(node_hello(1)).transport.listen("0.0.0.0:0")
