"""Tests of the certificate expiry warnings in `argosy status`."""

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
        yield db._runner.loop.transport._listener.address


def status(address, tmp_path, *options):
    return (
        CliRunner()
        .invoke(main, ["status", "--connect", address, "--tls-dir", str(tmp_path / "client"), *options])
        .output
    )


def test_status_mentions_certificates_only_near_expiry(address, tmp_path):
    output = status(address, tmp_path)
    assert "1 node, 1 range" in output and "crt" not in output and "certificate" not in output
    create_certificate(tmp_path / "authority", tmp_path / "node", days=1)
    create_certificate(tmp_path / "authority", tmp_path / "client", "client", is_node=False, days=9)
    assert status(address, tmp_path).splitlines()[-2:] == [
        f"client.crt expires in 8 days: {RENEW_CERTIFICATE_HINT}",
        f"node.crt of node 1 expires in 0 days: {RENEW_CERTIFICATE_HINT}",
    ]
    rows = json.loads(status(address, tmp_path, "--json"))["certificates"]
    assert [(row["node"], row["file"], row["days_left"]) for row in rows] == [
        (None, "ca.crt", 3649),
        (None, "client.crt", 8),
        (1, "node.crt", 0),
    ]


def test_node_with_an_expired_certificate_is_reported(address, tmp_path):
    create_certificate(tmp_path / "authority", tmp_path / "node", days=0)
    report = fetch_certificates(str(tmp_path / "client"), {1: address})
    assert report.warnings() == [
        "could not fetch the certificate of node 1; run `argosy status --connect ADDRESS` with a node's address to "
        "see why"
    ]
    assert report.to_json()[-1] == {"node": 1, "file": "node.crt", "ends": None, "days_left": None}


def test_nodes_with_the_same_expiry_share_a_warning():
    days = {1: 5, 2: 400, 3: 5, 4: 6}
    report = CertificateReport(
        [], {node: CertificateInfo("node.crt", "a node", "", left, "") for node, left in days.items()}
    )
    assert [line.partition(":")[0] for line in report.warnings()] == [
        "node.crt of nodes 1, 3 expires in 5 days",
        "node.crt of node 4 expires in 6 days",
    ]
