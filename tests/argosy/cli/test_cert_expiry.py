"""Certificates in `argosy status`: nothing while they last, and whose ends when."""

import json

import pytest
from click.testing import CliRunner

import argosy
from argosy.cli import main
from argosy.cli.support.cert_expiry import RENEW_CERTIFICATE_HINT, CertificateReport, fetch_certificates
from argosy.node.transport.certificates import CertificateInfo, create_ca, create_certificate


@pytest.fixture
def address(tmp_path):
    create_ca(tmp_path / "authority")
    create_certificate(tmp_path / "authority", tmp_path / "node")
    create_certificate(tmp_path / "authority", tmp_path / "client", "client", is_node=False)
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0", tls_dir=tmp_path / "node") as db:
        yield db._runner.engine.transport._listener.address


def status(address, tmp_path, *options):
    return CliRunner().invoke(main, ["status", "--at", address, "--tls-dir", str(tmp_path / "client"), *options]).output


def test_a_certificate_shows_from_when_its_end_is_near(address, tmp_path):
    told = status(address, tmp_path)
    assert "1 node, 1 range" in told and "crt" not in told and "certificate" not in told
    create_certificate(tmp_path / "authority", tmp_path / "node", days=1)
    create_certificate(tmp_path / "authority", tmp_path / "client", "client", is_node=False, days=9)
    assert status(address, tmp_path).splitlines()[-2:] == [
        f"client.crt ends in 8 days: {RENEW_CERTIFICATE_HINT}",
        f"node.crt of node 1 ends in 0 days: {RENEW_CERTIFICATE_HINT}",
    ]
    rows = json.loads(status(address, tmp_path, "--json"))["certificates"]
    assert [(row["node"], row["file"], row["days_left"]) for row in rows] == [
        (None, "ca.crt", 3649),
        (None, "client.crt", 8),
        (1, "node.crt", 0),
    ]


def test_a_node_whose_certificate_has_ended_is_not_passed_over(address, tmp_path):
    create_certificate(tmp_path / "authority", tmp_path / "node", days=0)
    seen = fetch_certificates(str(tmp_path / "client"), {1: address})
    assert seen.warnings() == ["no certificate seen of node 1: `argosy status --at ADDRESS` tells why"]
    assert seen.to_json()[-1] == {"node": 1, "file": "node.crt", "ends": None, "days_left": None}


def test_nodes_whose_certificates_end_together_share_a_line():
    days = {1: 5, 2: 400, 3: 5, 4: 6}
    seen = CertificateReport(
        [], {node: CertificateInfo("node.crt", "a node", "", left, "") for node, left in days.items()}
    )
    assert [line.partition(":")[0] for line in seen.warnings()] == [
        "node.crt of nodes 1, 3 ends in 5 days",
        "node.crt of node 4 ends in 6 days",
    ]
