"""Tests of certificate extensions, of CAs that lack them, and of a client certificate installed on a node."""

import shutil
import ssl

import pytest
from click.testing import CliRunner
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

import argosy
from argosy.cli import main
from argosy.cli.node_log.monitors import CertificateMonitor
from argosy.node.base.errors import Malformed
from argosy.node.transport.certificates import create_ca, create_certificate
from argosy.node.transport.tls import TlsContexts, TlsPipe
from tests.argosy.cli.node_log.cert_monitor_support import FakeLog
from tests.argosy.runtime.remote_support import address_of

NOT_A_NODE_CERTIFICATE = "node.crt is not a node certificate"


@pytest.fixture(autouse=True)
def certificate_directories(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    create_ca("ca")
    create_certificate("ca", "node")
    create_certificate("ca", "client", "client", is_node=False)


def read(path):
    with open(path, "rb") as file:
        return x509.load_pem_x509_certificate(file.read())


def reissue(path, kept, *added):
    """Sign a certificate again, with only the extension `kept` and the `added` ones."""
    old = read(path)
    with open("ca/ca.key", "rb") as file:
        key = serialization.load_pem_private_key(file.read(), None)
    validity = (old.not_valid_before_utc, old.not_valid_after_utc)
    builder = x509.CertificateBuilder(old.issuer, old.subject, old.public_key(), old.serial_number, *validity)
    extension = old.extensions.get_extension_for_class(kept)
    builder = builder.add_extension(extension.value, extension.critical)
    for value in added:
        builder = builder.add_extension(value, critical=False)
    with open(path, "wb") as file:
        file.write(builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM))


def handshake(server, client, strict=False):
    contexts = server.server_context, client.client_context
    for context in contexts:
        context.verify_flags |= ssl.VERIFY_X509_STRICT if strict else 0
    server_pipe, client_pipe = TlsPipe(contexts[0], server_side=True), TlsPipe(contexts[1], server_side=False)
    for _ in range(3):
        client_pipe.receive(server_pipe.outgoing())
        server_pipe.receive(client_pipe.outgoing())
    assert server_pipe.established
    assert client_pipe.established


def test_new_certificates_pass_strict_verification():
    authority = read("ca/ca.crt").extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
    for name in ("node", "client"):
        authority_key = read(f"{name}/{name}.crt").extensions.get_extension_for_class(x509.AuthorityKeyIdentifier).value
        assert authority_key.key_identifier == authority.digest
        handshake(TlsContexts("node"), TlsContexts(name, name), strict=True)


def test_certificates_without_key_identifiers_work_with_new_ones():
    reissue("ca/ca.crt", x509.BasicConstraints)
    for directory in ("old", "new"):
        create_certificate("ca", directory)
    reissue("old/node.crt", x509.ExtendedKeyUsage)
    handshake(TlsContexts("old", is_node=True), TlsContexts("new"))
    handshake(TlsContexts("new", is_node=True), TlsContexts("old"))
    with pytest.raises(Malformed, match="Missing Authority Key Identifier"):
        handshake(TlsContexts("old"), TlsContexts("old"), strict=True)


def test_ca_key_identifier_is_copied_rather_than_derived():
    reissue("ca/ca.crt", x509.BasicConstraints, x509.SubjectKeyIdentifier(b"chosen by another tool"))
    create_certificate("ca", "new")
    handshake(TlsContexts("new"), TlsContexts("new"))


def install_client_certificate_on_node():
    for suffix in ("crt", "key"):
        shutil.copy(f"client/client.{suffix}", f"node/node.{suffix}")


def test_node_does_not_start_with_a_client_certificate(tmp_path):
    install_client_certificate_on_node()
    with (
        pytest.raises(argosy.NodeError, match=NOT_A_NODE_CERTIFICATE),
        argosy.open("data", listen="127.0.0.1:0", tls_dir="node"),
    ):
        pass
    result = CliRunner().invoke(main, ["start", "--data", "data", "--listen", "127.0.0.1:0", "--tls-dir", "node"])
    assert result.exit_code == 1
    assert NOT_A_NODE_CERTIFICATE in result.output
    assert "argosy cert node" in result.output
    assert not (tmp_path / "data").exists()


def test_running_node_does_not_reload_a_client_certificate(caplog):
    log = FakeLog()
    with argosy.open("data", listen="127.0.0.1:0", tls_dir="node") as node:
        monitor = CertificateMonitor("node", log)
        install_client_certificate_on_node()
        monitor.poll()
        with argosy.connect(address_of(node), tls_dir="client") as db:
            db["key"] = b"value"
    assert NOT_A_NODE_CERTIFICATE in caplog.text
    (line,) = log
    assert line.startswith("cannot load the new certificates")
    assert NOT_A_NODE_CERTIFICATE in line
