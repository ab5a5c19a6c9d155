"""Mutual TLS: both sides prove that they belong to the cluster, and a client certificate cannot act as a node."""

import socket
import stat
from datetime import datetime
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from argosy.node.base.errors import AddressError, Malformed, NodeError
from argosy.node.protocol.events import Connected, Disconnected, Frame, FrameKind
from argosy.node.transport.certificates import create_ca, create_certificate, read_certificates
from argosy.node.transport.connection import TRUST_CHECK_SECONDS
from argosy.node.transport.frame import encode_frame
from argosy.node.transport.handshake import encode_hello
from argosy.node.transport.tls import READ_BYTES_MAX, TlsContexts, TlsPipe
from tests.node.support.loopback import LoopbackNetwork, client_hello, node_hello, raft_row


@pytest.fixture(scope="module")
def certs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Create node and client certificates of one authority in `ours`, and of another authority in `theirs`."""
    root = tmp_path_factory.mktemp("tls")
    for name in ("ours", "theirs"):
        create_ca(root / f"{name}-authority")
        create_certificate(root / f"{name}-authority", root / name)
        create_certificate(root / f"{name}-authority", root / name, "client", is_node=False)
    return root


@pytest.fixture(scope="module")
def ours(certs: Path) -> TlsContexts:
    return TlsContexts(certs / "ours")


def trust(directory: Path, *authorities: Path) -> None:
    (directory / "ca.crt").write_bytes(b"".join((each / "ca.crt").read_bytes() for each in authorities))


def test_nodes_and_clients_exchange_frames_over_tls(network: LoopbackNetwork, ours: TlsContexts, certs: Path) -> None:
    first, second = network.add_endpoint(node_hello(1), ours), network.add_endpoint(node_hello(2), ours)
    client = network.add_endpoint(client_hello(), TlsContexts(certs / "ours", "client"))
    address = first.transport.listen("0.0.0.0:0").replace("0.0.0.0", "127.0.0.1")
    second.transport.dial(1, address, network.now)
    client_conn = client.transport.dial(1, address, network.now)
    network.run_until(lambda: len(first.connections()) == 2 and second.connections() and client.connections())
    client.transport.send(client_conn, FrameKind.REQUESTS, ((1, 2, 3, b"x" * 3 * READ_BYTES_MAX),))
    network.run_until(lambda: first.events_of(Frame))
    node_conn = first.events_of(Frame)[0].conn_id
    assert first.payloads(FrameKind.REQUESTS) == [((1, 2, 3, b"x" * 3 * READ_BYTES_MAX),)]
    first.transport.send(node_conn, FrameKind.REPLIES, ((1, b"y" * 5_000_000),))
    network.run_until(lambda: client.events_of(Frame))
    assert client.payloads(FrameKind.REPLIES) == [((1, b"y" * 5_000_000),)]
    first.transport.disconnect(node_conn)
    network.run_until(lambda: client.events_of(Disconnected))
    assert second.connections()


def test_many_small_frames_keep_their_order(network: LoopbackNetwork, ours: TlsContexts) -> None:
    first, second = network.add_endpoint(node_hello(1), ours), network.add_endpoint(node_hello(2), ours)
    conn_id = second.transport.dial(1, first.listen(), network.now)
    network.run_until(second.connections)
    for number in range(200):
        second.transport.send(conn_id, FrameKind.RAFT, (raft_row(b"m" * number),))
        if number % 7 == 0:
            second.transport.flush(network.now)
    network.run_until(lambda: len(first.events_of(Frame)) == 200)
    assert [len(payload[0][-1][0].body) for payload in first.payloads(FrameKind.RAFT)] == list(range(200))


def test_client_certificate_cannot_dial_as_a_node(network: LoopbackNetwork, ours: TlsContexts, certs: Path) -> None:
    node, impostor = (
        network.add_endpoint(node_hello(1), ours),
        network.add_endpoint(node_hello(2), TlsContexts(certs / "ours", "client")),
    )
    impostor.transport.dial(1, node.listen(), network.now)
    network.run_until(lambda: impostor.events)
    assert impostor.transport.last_error == "refused: the certificate is not that of a node"
    assert not node.events


def test_client_certificate_cannot_listen_as_a_node(network: LoopbackNetwork, ours: TlsContexts, certs: Path) -> None:
    impostor, node = (
        network.add_endpoint(node_hello(1), TlsContexts(certs / "ours", "client")),
        network.add_endpoint(node_hello(2), ours),
    )
    node.transport.dial(1, impostor.listen(), network.now)
    network.run_until(lambda: node.events)
    assert node.events == [Disconnected(-1, 1)]
    assert node.transport.last_error.startswith("TLS: ")


@pytest.mark.parametrize("name", ["node", "client"])
def test_certificate_of_another_authority_is_rejected(
    network: LoopbackNetwork, ours: TlsContexts, certs: Path, name: str
) -> None:
    node, foreign = (
        network.add_endpoint(node_hello(1), ours),
        network.add_endpoint(node_hello(2), TlsContexts(certs / "theirs", name)),
    )
    foreign.transport.dial(1, node.listen(), network.now)
    network.run_until(lambda: foreign.events and node.logged)
    assert foreign.events_of(Connected) == node.events_of(Connected) == []


def test_rejected_peer_learns_the_problem_with_its_certificate(
    network: LoopbackNetwork, ours: TlsContexts, certs: Path
) -> None:
    old, mixed = certs / "old", certs / "mixed"
    create_certificate(certs / "ours-authority", old, days=0)
    create_certificate(certs / "theirs-authority", mixed)
    (mixed / "ca.crt").write_bytes((certs / "ours" / "ca.crt").read_bytes())
    node = network.add_endpoint(node_hello(1), ours)
    address = node.listen()
    for directory, message in (
        (old, "this side's certificate has expired; create a new one with `argosy cert`"),
        (mixed, "the peer does not trust the authority that signed this side's certificate"),
        (certs / "theirs", "cannot verify the peer's certificate"),
    ):
        refused = network.add_endpoint(node_hello(2), TlsContexts(directory))
        refused.transport.dial(1, address, network.now)
        network.run_until(lambda refused=refused: refused.events)
        assert message in refused.transport.last_error
    node.transport.dial(3, network.add_endpoint(node_hello(3), TlsContexts(old)).listen(), network.now)
    network.run_until(lambda: node.events)
    assert node.transport.last_error.endswith("certificate has expired; compare both sides with `argosy cert show`")


@pytest.mark.parametrize("alert", [b"\x01\x00", b"\x02\xc8"], ids=["closed", "unknown"])
def test_other_alert_during_the_handshake_raises_malformed(ours: TlsContexts, alert: bytes) -> None:
    pipe = TlsPipe(ours.client_context, server_side=False)
    pipe.receive(b"")
    with pytest.raises(Malformed, match="TLS: "):
        pipe.receive(b"\x15\x03\x03\x00\x02" + alert)


def test_plaintext_on_a_tls_port_closes_only_that_connection(network: LoopbackNetwork, ours: TlsContexts) -> None:
    node, other = network.add_endpoint(node_hello(1), ours), network.add_endpoint(node_hello(2), ours)
    address = node.listen()
    other.transport.dial(1, address, network.now)
    network.run_until(node.connections)
    with socket.socket() as raw_socket:
        host, port = address.split(":")
        raw_socket.connect((host, int(port)))
        raw_socket.sendall(encode_frame(FrameKind.HELLO, encode_hello(client_hello())))
        network.run_until(lambda: node.logged)
    assert node.connections()


def test_tls_dial_to_a_plaintext_port_fails(network: LoopbackNetwork, ours: TlsContexts) -> None:
    plain, other = network.add_endpoint(node_hello(1)), network.add_endpoint(node_hello(2), ours)
    other.transport.dial(1, plain.listen(), network.now)
    network.run_until(lambda: other.events)
    assert other.events == [Disconnected(-1, 1)]
    assert not plain.events


def test_plaintext_client_learns_nothing_from_a_tls_port(network: LoopbackNetwork, ours: TlsContexts) -> None:
    node, plain = network.add_endpoint(node_hello(1), ours), network.add_endpoint(client_hello())
    plain.transport.dial(1, node.listen(), network.now)
    network.run_until(lambda: plain.events)
    assert plain.events == [Disconnected(-1, 1)]


def test_corrupt_tls_record_raises_malformed(ours: TlsContexts) -> None:
    client, server = TlsPipe(ours.client_context, server_side=False), TlsPipe(ours.server_context, server_side=True)
    client.receive(b"")
    while not (client.established and server.established):
        server.receive(client.outgoing())
        client.receive(server.outgoing())
    client.send(b"plain")
    sent = bytearray(client.outgoing())
    assert b"plain" not in sent
    assert TlsPipe.receive(server, bytes(sent)) == b"plain"
    client.send(b"plain")
    sent = bytearray(client.outgoing())
    sent[-1] ^= 1
    with pytest.raises(Malformed, match="TLS"):
        server.receive(bytes(sent))


def test_missing_or_invalid_tls_files_are_reported(certs: Path, tmp_path: Path) -> None:
    with pytest.raises(NodeError, match=r"TLS file .*ca\.crt does not exist"):
        TlsContexts(tmp_path)
    for name in ("ca.crt", "node.crt", "node.key"):
        (tmp_path / name).write_text("nonsense")
    with pytest.raises(NodeError, match="cannot load the TLS files"):
        TlsContexts(tmp_path)
    with pytest.raises(NodeError, match="cannot load the TLS files"):
        TlsContexts("x" * 300)  # This fails like a directory that the process may not read.
    with pytest.raises(NodeError, match="cannot load a certificate authority"):
        create_certificate(tmp_path, tmp_path / "new")


def test_private_keys_are_owner_only_and_never_overwritten(certs: Path) -> None:
    for key in (certs / "ours" / "node.key", certs / "ours-authority" / "ca.key"):
        assert stat.S_IMODE(key.stat().st_mode) == 0o600
    with pytest.raises(NodeError, match="will not be overwritten"):
        create_ca(certs / "ours-authority")
    key, certificate = ((certs / "ours" / name).read_bytes() for name in ("node.key", "node.crt"))
    assert not create_certificate(certs / "ours-authority", certs / "ours")
    assert (certs / "ours" / "node.key").read_bytes() == key
    assert (certs / "ours" / "node.crt").read_bytes() != certificate
    assert (certs / "ours" / "node.crt").stat().st_mode & stat.S_IROTH, "the node may run as another user"
    TlsContexts(certs / "ours")


@pytest.mark.parametrize("name", ["node", "client"])
def test_new_authority_gets_a_new_key_with_the_old_permissions(certs: Path, tmp_path: Path, name: str) -> None:
    create_certificate(certs / "ours-authority", tmp_path, name)
    key = tmp_path / f"{name}.key"
    key.chmod(0o640)
    stolen = key.read_bytes()
    trust(tmp_path, certs / "ours", certs / "theirs")
    assert create_certificate(certs / "theirs-authority", tmp_path, name)
    assert key.read_bytes() != stolen
    assert stat.S_IMODE(key.stat().st_mode) == 0o640
    TlsContexts(tmp_path, name)
    assert not create_certificate(certs / "theirs-authority", tmp_path, name)


def test_invalid_private_key_is_not_certified(certs: Path, tmp_path: Path) -> None:
    (tmp_path / "node.key").write_text("nonsense")
    with pytest.raises(NodeError, match=r"cannot load the private key .*node\.key"):
        create_certificate(certs / "ours-authority", tmp_path)


def test_authority_with_an_rsa_key_signs_certificates(tmp_path: Path) -> None:
    key, name = rsa.generate_private_key(65537, 2048), x509.Name.from_rfc4514_string("CN=etcd-ca")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, datetime(2020, 1, 1), datetime(2099, 1, 1))
    authority = builder.sign(key, hashes.SHA256())
    (tmp_path / "ca.crt").write_bytes(authority.public_bytes(Encoding.PEM))
    (tmp_path / "ca.key").write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption()))
    assert create_certificate(tmp_path, tmp_path / "node")
    x509.load_pem_x509_certificate((tmp_path / "node" / "node.crt").read_bytes()).verify_directly_issued_by(authority)


def test_directory_accepts_certificates_only_from_trusted_authorities(certs: Path, tmp_path: Path) -> None:
    authorities = [certs / f"{name}-authority" for name in ("ours", "theirs")]
    create_certificate(authorities[0], tmp_path)
    with pytest.raises(NodeError, match="another certificate authority"):
        create_certificate(authorities[1], tmp_path, "client", is_node=False)
    (tmp_path / "ca.crt").write_bytes(b"".join((each / "ca.crt").read_bytes() for each in authorities))
    create_certificate(authorities[1], tmp_path, "client", is_node=False)
    TlsContexts(tmp_path, "client")


@pytest.mark.parametrize("newer_first", [False, True])
def test_authority_can_be_rotated_while_both_are_trusted(
    network: LoopbackNetwork, certs: Path, newer_first: bool
) -> None:
    authorities = ["theirs", "ours"] if newer_first else ["ours", "theirs"]
    trusted = b"".join((certs / f"{name}-authority" / "ca.crt").read_bytes() for name in authorities)
    endpoints = []
    for node, name in enumerate(authorities, 1):
        directory = certs / f"{name}-both-{newer_first}"
        create_certificate(certs / f"{name}-authority", directory)
        (directory / "ca.crt").write_bytes(trusted)
        endpoints.append(network.add_endpoint(node_hello(node), TlsContexts(directory)))
        assert [each.file for each in read_certificates(directory)] == ["ca.crt", "ca.crt", "node.crt"]
    endpoints[0].transport.dial(2, endpoints[1].listen(), network.now)
    network.run_until(lambda: endpoints[0].events)
    assert endpoints[0].connections(), endpoints[0].transport.last_error


@pytest.mark.parametrize("outbound", [False, True])
def test_removing_an_authority_closes_only_its_connections(
    network: LoopbackNetwork, certs: Path, tmp_path: Path, outbound: bool
) -> None:
    endpoints = []
    for number, name in enumerate(("ours", "ours", "theirs"), 1):
        create_certificate(certs / f"{name}-authority", tmp_path / str(number))
        trust(tmp_path / str(number), certs / "ours", certs / "theirs")
        endpoints.append(network.add_endpoint(node_hello(number), TlsContexts(tmp_path / str(number))))
    node, *peers = endpoints
    address = node.listen()
    for peer in peers:
        if outbound:
            node.transport.dial(peer.hello.node, peer.listen(), network.now)
        else:
            peer.transport.dial(1, address, network.now)
    network.run_until(lambda: len(node.connections()) == 2 and all(peer.connections() for peer in peers))
    trust(tmp_path / "1", certs / "ours")
    network.now += TRUST_CHECK_SECONDS
    for conn_id in node.connections():
        node.transport.send(conn_id, FrameKind.RAFT, (raft_row(b"secret"),))
    network.run_until(lambda: peers[0].events_of(Frame) and not peers[1].connections())
    assert list(node.connections().values()) == [2]
    assert not peers[1].events_of(Frame)
    assert "removed from ca.crt" in node.transport.last_error


def test_unfinished_handshake_survives_only_added_authorities(certs: Path, tmp_path: Path) -> None:
    create_certificate(certs / "ours-authority", tmp_path)
    pipe = TlsContexts(tmp_path).new_pipe(server_side=True)
    trust(tmp_path, certs / "ours", certs / "theirs")
    assert pipe.is_trusted_by(TlsContexts(tmp_path).server_context)
    trust(tmp_path, certs / "theirs")
    assert not pipe.is_trusted_by(TlsContexts(tmp_path).server_context)


def test_unwritable_certificate_path_is_reported(certs: Path) -> None:
    with pytest.raises(NodeError, match=r"cannot create /dev/null/new: Not a directory"):
        create_ca("/dev/null/new")
    with pytest.raises(NodeError, match=r"cannot write .*no/such\.\w+: "):
        create_certificate(certs / "ours-authority", certs / "ours", "no/such")


def test_listening_on_all_interfaces_requires_tls(network: LoopbackNetwork, ours: TlsContexts) -> None:
    assert network.add_endpoint(node_hello(1), ours).transport.listen("0.0.0.0:0").startswith("0.0.0.0:")
    with pytest.raises(AddressError, match="other machines"):
        network.add_endpoint(node_hello(1)).transport.listen("0.0.0.0:0")
