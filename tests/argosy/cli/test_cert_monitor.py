"""What a running node does about its certificates."""

from datetime import timedelta

import pytest

from argosy.cli.support import monitors as module
from argosy.cli.support.cert_expiry import REMOVE_OLD_CA_HINT, RENEW_CA_HINT
from argosy.cli.support.monitors import CertificateMonitor
from argosy.node.base.clock import days_from_now
from argosy.node.transport.certificates import create_ca, create_certificate


class Log(list):
    info = warning = list.append


@pytest.fixture
def authority(tmp_path):
    create_ca(tmp_path / "authority")
    return tmp_path / "authority"


def test_only_changed_files_are_taken_and_senseless_ones_told_once(tmp_path, authority):
    create_certificate(authority, tmp_path / "tls")
    log = Log()
    renewal = CertificateMonitor(str(tmp_path / "tls"), log)
    renewal.poll()
    assert log == []
    create_certificate(authority, tmp_path / "tls")
    renewal.poll()
    renewal.poll()
    took = f"took new certificates from {tmp_path / 'tls'}"
    assert log == [took]
    (tmp_path / "tls" / "node.crt").chmod(0o600)
    renewal.poll()
    assert log == [took, took], "this process may read now what it could not read before"
    log.clear()
    (tmp_path / "tls" / "node.key").unlink()
    renewal.poll()
    renewal.poll()
    assert len(log) == 1
    assert log[0].startswith("the new certificates are not taken: ")
    assert "node.key" in log[0]


def test_an_authority_that_ends_is_not_made_anew_in_its_place(tmp_path):
    create_ca(tmp_path, days=20)
    log = Log()
    CertificateMonitor(str(tmp_path), log)
    assert log == [f"ca.crt ends in 19 days: {RENEW_CA_HINT}"]


def test_who_has_a_newer_authority_is_not_told_to_make_one(tmp_path, authority):
    create_ca(tmp_path, days=20)
    with open(tmp_path / "ca.crt", "ab") as trusted:
        trusted.write((authority / "ca.crt").read_bytes())
    log = Log()
    CertificateMonitor(str(tmp_path), log)
    assert log == [f"ca.crt ends in 19 days: {REMOVE_OLD_CA_HINT}"]


def test_a_certificate_that_ends_is_told_of_every_day(tmp_path, authority, monkeypatch):
    create_certificate(authority, tmp_path / "tls", days=20)
    log = Log()
    renewal = CertificateMonitor(str(tmp_path / "tls"), log)
    for days in (0, 1, 1, 2):
        monkeypatch.setattr(
            module, "days_from_now", lambda more, days=days: days_from_now(0) + timedelta(days=days + more)
        )
        renewal.poll()
    assert log == ["node.crt ends in 19 days: make a new one with `argosy cert`, into the same folder"] * 3
    (tmp_path / "tls" / "node.crt").write_text("nonsense")
    monkeypatch.setattr(module, "days_from_now", lambda more: days_from_now(3 + more))
    renewal.poll()
    assert "the new certificates are not taken" in log[-1]
