"""Encrypted backups, which reveal no row or user, and refuse every change."""

import shutil
from datetime import timedelta
from hashlib import sha256

import pytest
from click.testing import CliRunner
from msgspec.structs import replace

import argosy
from argosy.backup.encryption import Cipher
from argosy.backup.repository import Repository
from argosy.cli import main
from argosy.node.base.compression import zstd
from argosy.ranges.placement.protocol.access import ADMIN, AccessRules, GetAccessRules, SetAccessRules, User
from tests.argosy.backup.backup_support import ask
from tests.compat.backups_support import FIXTURE, PASSPHRASE


@pytest.fixture
def backups(tmp_path):
    return shutil.copytree(FIXTURE.with_name("backup3"), tmp_path / "backups")


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("has_access_control", [False, True])
def test_a_chain_hides_its_rows_and_users_and_restores_them(tmp_path, has_access_control):
    (tmp_path / "passphrase").write_text(PASSPHRASE + "\n")
    with argosy.open(tmp_path / "data") as db:
        ask(db, SetAccessRules(AccessRules(1, has_access_control, (User("treasurer", 1, (ADMIN,), ""),), 1)))
        db["secret"] = "one"
        db.backup(tmp_path / "backups", passphrase=PASSPHRASE)
        db["secret"] = "two"
        command = f"backup {tmp_path}/backups --data {tmp_path}/data --passphrase-file {tmp_path}/passphrase"
    assert "incremental" in CliRunner().invoke(main, command).output
    stored = b"".join(each.read_bytes() for each in tmp_path.glob("backups/*/*"))
    assert not [each for each in (b"secret", b"treasurer", zstd.compress(b"")[:4]) if each in stored]
    assert [each.encrypted for each in argosy.list_backups(tmp_path / "backups")] == [True, True]
    with argosy.open(":memory:") as db:
        db.restore(tmp_path / "backups", passphrase=PASSPHRASE)
        assert db["secret"] == b"two"
        rules = ask(db, GetAccessRules())
        assert ([each.name for each in rules.users], rules.enabled) == (["treasurer"], has_access_control)


def test_the_passphrase_must_match(backups):
    for source, passphrase, problem in (
        (backups, None, "is encrypted"),
        (backups, PASSPHRASE + "!", "does not open"),
        (FIXTURE, PASSPHRASE, "is not encrypted"),
    ):
        with pytest.raises(argosy.BackupError, match=problem):
            argosy.verify_backup(source, passphrase=passphrase)
    with pytest.raises(argosy.BadInput, match="12 to 4,096 bytes"):
        argosy.verify_backup(backups, passphrase="short")


def test_a_forged_manifest_is_refused(backups):
    path = backups / "000002" / "manifest"
    body = path.read_bytes().partition(b"\n")[2].replace(b'"replicas":3', b'"replicas":1')
    path.write_bytes(b"argosy backup 3 %s\n%s" % (sha256(body).hexdigest().encode(), body))
    assert Repository(backups).manifest(2).settings["replicas"] == 1
    with pytest.raises(argosy.BackupError, match="was altered"):
        argosy.verify_backup(backups, passphrase=PASSPHRASE)


def test_a_changed_block_is_refused_before_its_rows_are_used(backups):
    path = backups / "000001" / "data-1"
    content = path.read_bytes()
    path.write_bytes(content[:20] + bytes((content[20] ^ 1,)) + content[21:])
    repository = Repository(backups, PASSPHRASE)
    with pytest.raises(argosy.BackupError, match="fails authentication"):
        next(repository.blocks(repository.manifest(1)))


@pytest.mark.long
def test_retention_ignores_a_forged_time(tmp_path):
    with argosy.open(":memory:") as db:
        db.backup(tmp_path, passphrase=PASSPHRASE)
        first = Repository(tmp_path).manifest(1)
        (tmp_path / "000002").mkdir()
        (tmp_path / "000002/manifest").write_bytes(replace(first, number=2, time=0.0).encode(Cipher(bytes(32))))
        (tmp_path / "000003").mkdir()
        (tmp_path / "000003/manifest").write_bytes(replace(first, number=3, time=0.0, salt=b"").encode())
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("argosy.backup.create.wall_time", lambda: first.time + 7_200)
            db.backup(tmp_path, full=True, passphrase=PASSPHRASE, retain=3_600)
        assert Repository(tmp_path).numbers() == [1, 2, 3, 4]
        db.backup(tmp_path, full=True, passphrase=PASSPHRASE + "new", retain=timedelta(0))
        assert Repository(tmp_path).numbers() == [5]


@pytest.mark.parametrize("passphrase", [None, PASSPHRASE])
def test_a_damaged_manifest_still_shows_whether_a_plain_backup_may_follow(tmp_path, passphrase):
    with argosy.open(":memory:") as db:
        db.backup(tmp_path, passphrase=passphrase)
        path = tmp_path / "000001" / "manifest"
        path.write_bytes(path.read_bytes() + b"damage")
        if passphrase:
            with pytest.raises(argosy.BackupError, match=r"backup 1 in .* is encrypted"):
                db.backup(tmp_path, full=True)
        assert db.backup(tmp_path, full=True, no_encryption=bool(passphrase)).number == 2


def test_a_plain_backup_follows_an_encrypted_one_only_on_request(backups):
    with argosy.open(":memory:") as db:
        for full in (False, True):
            with pytest.raises(argosy.BackupError, match="--passphrase-file"):
                db.backup(backups, full=full)
        assert not db.backup(backups, full=True, no_encryption=True).encrypted
        assert db.backup(backups).base == 3
