"""TLS on a real node: only clients with a certificate from its CA connect. Also covers `argosy cert`."""

import json
import re

import pytest
from click.testing import CliRunner

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.launcher import ARGOSY
from argosy.bench.harness.processes import free_ports
from argosy.cli import main
from argosy.node.base.errors import AddressError
from argosy.node.transport.certificates import create_certificate, read_certificates
from tests.live.tls_support import cert


def test_only_clients_with_valid_certificate_connect(tmp_path):
    directories = {name: str(tmp_path / name) for name in ("authority", "other", "node", "client", "stranger")}
    cert("ca", directories["authority"])
    cert("ca", directories["other"])
    cert("node", directories["node"], "--authority", directories["authority"])
    cert("client", directories["client"], "--authority", directories["authority"])
    cert("client", directories["stranger"], "--authority", directories["other"])
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0", tls_dir=directories["node"]) as db:
        db["a"] = b"1"
        address = db._runner.loop.transport._listener.address
        with argosy.connect(address, tls_dir=directories["client"]) as client:
            assert client["a"] == b"1"
        with pytest.raises(AddressError), argosy.connect(address, tls_dir=directories["stranger"]):
            pass
        with pytest.raises(AddressError, match="if the cluster uses TLS, set --tls-dir"), argosy.connect(address):
            pass
        assert db["a"] == b"1"
    with argosy.open(tmp_path / "plain", listen="127.0.0.1:0") as db:
        address = db._runner.loop.transport._listener.address
        with (
            pytest.raises(AddressError, match="if the cluster does not use TLS, omit --tls-dir"),
            argosy.connect(address, tls_dir=directories["client"]),
        ):
            pass


def test_running_node_loads_renewed_certificate(launcher, tmp_path):
    authority, node, client = (str(tmp_path / name) for name in ("authority", "node", "client"))
    cert("ca", authority)
    cert("client", client, "--authority", authority)
    create_certificate(authority, node, days=0)
    address = f"127.0.0.1:{free_ports(1)[0]}"
    options = ["--data", tmp_path / "data", "--listen", address, "--tls-dir", node]
    process = launcher.launch("node", *ARGOSY, "start", *options)

    def status_output() -> str:
        return CliRunner().invoke(main, ["status", "--connect", address, "--tls-dir", client]).output

    wait_for("the node to be refused", lambda: "certificate has expired" in status_output())
    assert "renewed node.crt" in cert("node", node, "--authority", authority)
    wait_for("the node to be accepted", lambda: status_output().startswith("healthy"))
    process.expect(re.escape(f"loaded new certificates from {node}"))
    assert "node.crt has expired: renew it" in process.output()


def test_cert_show_lists_purpose_and_expiry(tmp_path):
    authority, node, client = (str(tmp_path / name) for name in ("authority", "node", "client"))
    assert "keep ca.key off the nodes" in cert("ca", authority, "--days", "900")
    cert("node", node, "--authority", authority, "--days", "400")
    cert("client", client, "--authority", authority, "--days", "5")
    rows = json.loads(cert("show", node, "--json"))
    assert [(row["file"], row["good_for"], row["days_left"]) for row in rows] == [
        ("ca.crt", "signing", 899),
        ("node.crt", "a node", 399),
    ]
    assert "client.crt expires in 4 days" in cert("show", client, code=1)
    assert "a client" in cert("show", client, code=1)


def test_reported_expiry_is_capped_by_ca_expiry(tmp_path):
    authority, node = str(tmp_path / "authority"), str(tmp_path / "node")
    cert("ca", authority, "--days", "60")
    output = cert("node", node, "--authority", authority, "--days", "50")
    assert f"node.crt expires on {read_certificates(node, 'node.crt')[0].expires}\n" in output
    output = cert("node", node, "--authority", authority)
    assert f"it expires on {read_certificates(authority)[0].expires}, when its CA expires" in output


def test_cert_commands_reject_existing_missing_and_invalid_files(tmp_path):
    authority = str(tmp_path / "authority")
    cert("ca", authority)
    assert "already exists and will not be overwritten" in cert("ca", authority, code=1)
    assert "contains no certificates" in cert("show", str(tmp_path), code=1)
    (tmp_path / "bad.crt").write_text("nonsense")
    assert "bad.crt is not a certificate" in cert("show", str(tmp_path), code=1)
    assert "cannot load a certificate authority" in cert(
        "node", str(tmp_path / "node"), "--authority", str(tmp_path), code=1
    )
