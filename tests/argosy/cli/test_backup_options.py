"""Durations, and the invalid options of a backup schedule, which stop a node before it creates its directory."""

import pytest
from click.testing import CliRunner

import argosy
from argosy.cli import main
from argosy.cli.support.options import TimeSpan


def test_duration_has_units():
    assert [TimeSpan()(each) for each in ("90", "90s", "1.5m", "6h", "7d")] == [90, 90, 90, 21_600, 604_800]


@pytest.mark.parametrize(
    ("option", "problem"),
    [
        ("--backup-every=0.5s", "the minimum is 1s"),
        ("--backup-retain=1w", "is not a duration"),
        ("--backup-retain=30", "needs a unit"),
        ("--backup-retain=0", "needs a unit"),
        ("--backup-to=s3://user:secret@bucket/main", "must have the form"),
        ("--backup-passphrase-file={}/short", "12 to 4,096 bytes"),
    ],
)
def test_invalid_schedule_is_refused(tmp_path, option, problem):
    (tmp_path / "short").write_text("secret\n")
    command = ["start", f"--data={tmp_path}/data", f"--backup-to={tmp_path}/backups", option.format(tmp_path)]
    result = CliRunner().invoke(main, command)
    assert result.exit_code and problem in result.output and "secret" not in result.output
    assert not (tmp_path / "data").exists()


def test_retain_needs_a_unit_and_names_what_it_has_removed(tmp_path):
    with argosy.open(tmp_path / "data") as db:
        db.backup(tmp_path / "backups")
        with pytest.raises(argosy.BadInput, match="timedelta"):
            db.backup(tmp_path / "backups", full=True, retain=30)
    command = ["backup", f"{tmp_path}/backups", f"--data={tmp_path}/data", "--full", "--retain"]
    assert "needs a unit" in CliRunner().invoke(main, [*command, "30"]).output
    assert "removed" not in CliRunner().invoke(main, [*command, "30d"]).output
    assert "removed these expired backups: 1, 2\n" in CliRunner().invoke(main, [*command, "0s"]).output
