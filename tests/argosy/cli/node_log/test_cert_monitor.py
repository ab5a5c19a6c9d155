"""Tests of the log messages about a running node's certificates."""

from datetime import timedelta

import pytest

from argosy.cli.node_log import monitors
from argosy.cli.node_log.monitors import CertificateMonitor
from argosy.cli.support.cert_expiry import REMOVE_OLD_CA_HINT, RENEW_CA_HINT, RENEW_CERTIFICATE_HINT
from argosy.node.base.clock import days_from_now
from argosy.node.transport.certificates import create_ca, create_certificate
from tests.argosy.cli.node_log.cert_monitor_support import FakeLog


@pytest.fixture
def authority(tmp_path):
    create_ca(tmp_path / "authority")
    return tmp_path / "authority"


def test_changed_and_invalid_files_are_each_logged_once(tmp_path, authority):
    create_certificate(authority, tmp_path / "tls")
    log = FakeLog()
    monitor = CertificateMonitor(str(tmp_path / "tls"), log)
    monitor.poll()
    assert log == []
    create_certificate(authority, tmp_path / "tls")
    monitor.poll()
    monitor.poll()
    loaded = f"loaded new certificates from {tmp_path / 'tls'}"
    assert log == [loaded]
    (tmp_path / "tls" / "node.crt").chmod(0o600)
    monitor.poll()
    assert log == [loaded, loaded], "a permission change must count, because it can make a file readable"
    log.clear()
    (tmp_path / "tls" / "node.key").unlink()
    monitor.poll()
    monitor.poll()
    assert len(log) == 1
    assert log[0].startswith("cannot load the new certificates: ")
    assert "node.key" in log[0]


def test_expiring_ca_warning_suggests_a_new_ca(tmp_path):
    create_ca(tmp_path, days=20)
    log = FakeLog()
    CertificateMonitor(str(tmp_path), log)
    assert log == [f"ca.crt expires in 19 days: {RENEW_CA_HINT}"]


def test_expiring_ca_with_a_successor_suggests_removal(tmp_path, authority):
    create_ca(tmp_path, days=20)
    with open(tmp_path / "ca.crt", "ab") as trusted:
        trusted.write((authority / "ca.crt").read_bytes())
    log = FakeLog()
    CertificateMonitor(str(tmp_path), log)
    assert log == [f"ca.crt expires in 19 days: {REMOVE_OLD_CA_HINT}"]


def test_expiry_warning_is_repeated_once_a_day(tmp_path, authority, monkeypatch):
    create_certificate(authority, tmp_path / "tls", days=20)
    log = FakeLog()
    monitor = CertificateMonitor(str(tmp_path / "tls"), log)
    for days in (0, 1, 1, 2):
        monkeypatch.setattr(
            monitors, "days_from_now", lambda offset, days=days: days_from_now(0) + timedelta(days=days + offset)
        )
        monitor.poll()
    assert log == [f"node.crt expires in 19 days: {RENEW_CERTIFICATE_HINT}"] * 3
    (tmp_path / "tls" / "node.crt").write_text("nonsense")
    monkeypatch.setattr(monitors, "days_from_now", lambda offset: days_from_now(3 + offset))
    monitor.poll()
    assert "cannot load the new certificates" in log[-1]
