"""Tests of `argosy recover` on real data directories, including recoveries that are interrupted at each step.

A single-node cluster is made to look like the survivor of three nodes: a configuration with two more voters, which
never existed, is appended to its logs.
"""

import json
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

import argosy
from argosy.cli import main
from argosy.node.base.codec import encode
from argosy.node.base.errors import DirectoryError
from argosy.node.protocol.events import RecoveredLog
from argosy.node.raft.membership import encode_configuration
from argosy.node.raft.messages import Configuration, Entry, EntryKind, Member
from argosy.node.storage.disk.data_dir import DataDir, open_data_dir
from argosy.node.storage.log.store import LogStore
from argosy.node.storage.recovery import last_entry_id
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.access import ADMIN, AccessRules, GetAccessRules, SetAccessRules, User
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.ranges.placement.protocol.conditions import SetSnapshotRate
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetLeaderPreferences, SetRetention, SetSettings
from argosy.ranges.state.split import Split
from argosy.ranges.state.state_machine import pack_entry_header
from tests.argosy.backup.backup_support import ask
from tests.argosy.cli.recover_support import ROWS, TERM, append, create_survivor


class PowerLoss(Exception):
    """A simulated power failure."""


@pytest.fixture(scope="module")
def survivor(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return create_survivor(tmp_path_factory.mktemp("stranded") / "data")


@pytest.fixture
def data(survivor: Path, tmp_path: Path) -> Path:
    return Path(shutil.copytree(survivor, tmp_path / "data"))


def logs_of(data: Path) -> dict[int, RecoveredLog]:
    log_store = LogStore(data / "journal", print)
    try:
        return log_store.recover()
    finally:
        log_store.close()


def recover(*arguments: object, typed: str = "") -> Result:
    return CliRunner().invoke(main, ["recover", *map(str, arguments)], input=typed)


def plan(data: Path, name: str = "plan.json") -> Path:
    file = data.parent / name
    result = recover("plan", "--data", data, "--lost", "2,3", "--output", file)
    assert result.exit_code == 0, result.output
    return file


def apply(data: Path, file: Path) -> Result:
    return recover("apply", "--data", data, "--yes-lose-writes", file)


def rows_of(data: Path) -> dict[bytes, bytes]:
    with argosy.open(data) as db:
        db[b"zzz"] = b"new"
        rows = dict(db.scan())
    assert rows.pop(b"zzz") == b"new"
    return rows


def test_recovered_node_serves_all_its_rows_in_a_new_cluster(data: Path) -> None:
    before = open_data_dir(data)
    assert before.identity is not None
    old = before.identity.cluster
    before.close()
    file = plan(data)
    assert apply(data, file).exit_code == 0
    assert rows_of(data) == ROWS
    directory = open_data_dir(data)
    assert directory.identity is not None and directory.identity.cluster not in (b"", old)
    directory.close()
    assert rows_of(data) == ROWS  # The node also survives a second restart.


def test_recovery_keeps_the_stored_settings(tmp_path: Path) -> None:
    settings, zones = ClusterSettings(replicas=5, split_bytes=1 << 30), (Locality(zone="a"),)
    rules = AccessRules(1, False, (User("ann", 1, (ADMIN,)),), 1)
    commands = SetSettings(settings), SetLeaderPreferences(zones), SetSnapshotRate(1 << 20), SetRetention(86_400.0)
    data = create_survivor(tmp_path / "data", *commands, SetAccessRules(rules))
    assert apply(data, plan(data)).exit_code == 0
    with argosy.open(data) as db:
        status = ask(db, GetClusterStatus())
        assert (status.settings, status.leader_preferences) == (settings, zones)
        assert (status.snapshot_rate, status.stored_retention) == (1 << 20, 86_400)
        assert ask(db, GetAccessRules()) == rules


def test_plan_warns_of_data_loss_and_changes_nothing(data: Path) -> None:
    before = {each.name: each.read_bytes() for each in data.rglob("data.mdb")}, logs_of(data)
    result = recover("plan", "--data", data, "--lost", "2,3", "--output", data.parent / "plan.json")
    assert "ACKNOWLEDGED WRITES AFTER THAT ENTRY MAY BE LOST" in result.output
    assert "strictly serializable" in result.output and "Never start them again" in result.output
    assert (
        "range 1 [" in result.output and "the placement driver" in result.output and f", term {TERM}" in result.output
    )
    assert ({each.name: each.read_bytes() for each in data.rglob("data.mdb")}, logs_of(data)) == before
    assert not (data / "recovering").exists()


def test_plan_accepts_collected_files_instead_of_directories(data: Path) -> None:
    collected = data.parent / "node1.json"
    assert recover("collect", "--data", data, "--output", collected).exit_code == 0
    file = data.parent / "plan.json"
    assert recover("plan", "--collected", collected, "--lost", "2,3", "--output", file).exit_code == 0
    assert apply(data, file).exit_code == 0
    assert rows_of(data) == ROWS


def test_apply_keeps_a_backup_of_what_it_changes(data: Path) -> None:
    last = last_entry_id(logs_of(data)[1])
    apply(data, plan(data))
    (backup,) = data.glob("recovered-*.json")
    content = json.loads(backup.read_text())
    assert content["node"] == 1 and content["groups"]["1"]["last"] == list(last)


def test_apply_requires_typing_the_first_lost_node(data: Path) -> None:
    file, before = plan(data), logs_of(data)
    for typed in ("", "yes\n", "3\n"):
        assert recover("apply", "--data", data, file, typed=typed).exit_code == 1
    assert logs_of(data) == before
    assert recover("apply", "--data", data, file, typed="2\n").exit_code == 0


def test_applying_a_plan_again_changes_nothing(data: Path) -> None:
    file = plan(data)
    apply(data, file)
    before = logs_of(data)
    result = apply(data, file)
    assert result.exit_code == 0 and "already been applied" in result.output
    assert logs_of(data) == before
    rows_of(data)
    assert apply(data, file).exit_code == 0
    assert rows_of(data) == ROWS


def test_recovery_completes_an_unapplied_split(data: Path) -> None:
    split = pack_entry_header(1) + encode(Split(USER_SPACE + b"050", 2))
    two_voters = Configuration(3, 4, (Member(1, 1), Member(3, 3)))
    entries = [
        Entry(TERM, EntryKind.COMMAND, split),
        Entry(TERM, EntryKind.CONFIGURATION, encode_configuration(two_voters)),
    ]
    append(data, {1: entries})
    file = plan(data)
    summary = json.loads(file.read_text())["says"]
    assert any(line.startswith("range 2 [050") for line in summary)
    assert apply(data, file).exit_code == 0
    assert rows_of(data) == ROWS
    assert rows_of(data) == ROWS


# -- Interrupted recovery --------------------------------------------------------------------------------------------


def lose_power(*_: Any, **__: Any) -> Any:
    raise PowerLoss


CRASH_POINTS: dict[str, tuple[type, str, bool]] = {
    "before the start": (DataDir, "begin_recovery", False),
    "before the logs": (DataDir, "begin_recovery", True),
    "during the logs": (LogStore, "submit", False),
    "before the identity": (DataDir, "switch_cluster", False),
    "after the identity": (DataDir, "switch_cluster", True),
    "before the end": (DataDir, "end_recovery", False),
}


def inject_power_loss(monkeypatch: pytest.MonkeyPatch, owner: type, name: str, after: bool) -> None:
    original: Callable[..., Any] = getattr(owner, name)

    def call_then_lose_power(*arguments: Any) -> None:
        original(*arguments)
        raise PowerLoss

    monkeypatch.setattr(owner, name, call_then_lose_power if after else lose_power)


@pytest.mark.sampled(every=10)
@pytest.mark.parametrize("step", CRASH_POINTS)
def test_interrupted_recovery_can_be_resumed(data: Path, monkeypatch: pytest.MonkeyPatch, step: str) -> None:
    file, before = plan(data), logs_of(data)
    with monkeypatch.context() as patch:
        inject_power_loss(patch, *CRASH_POINTS[step])
        assert isinstance(apply(data, file).exception, PowerLoss)
    if step == "before the start":
        assert logs_of(data) == before
        open_data_dir(data).close()
        return
    for _ in range(2):
        with pytest.raises(DirectoryError, match=r"was interrupted.*again"):
            open_data_dir(data)
    with pytest.raises(DirectoryError, match="was interrupted"), argosy.open(data):
        pass
    assert "was interrupted" in recover("collect", "--data", data, "--output", data.parent / "again.json").output
    result = apply(data, file)
    assert result.exit_code == 0, result.output
    assert rows_of(data) == ROWS


@pytest.mark.long
def test_interrupted_recovery_rejects_a_different_plan(data: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    first, second = plan(data), plan(data, "second.json")
    with monkeypatch.context() as patch:
        inject_power_loss(patch, DataDir, "switch_cluster", after=False)
        apply(data, first)
    assert "another recovery plan was interrupted" in apply(data, second).output
    assert apply(data, first).exit_code == 0


# -- Rejected input --------------------------------------------------------------------------------------------------


def test_directory_opened_after_planning_is_rejected(data: Path) -> None:
    file = plan(data)
    open_data_dir(data).close()  # Opening the directory increments the incarnation.
    assert "has changed since" in apply(data, file).output
    assert not (data / "recovering").exists()


def test_log_changed_after_planning_is_rejected(data: Path) -> None:
    file = plan(data)
    append(data, {1: [Entry(TERM, EntryKind.COMMAND, b"")]})
    assert "has changed since" in apply(data, file).output


def test_directory_of_a_running_node_is_rejected(data: Path) -> None:
    file = plan(data)
    directory = open_data_dir(data)
    for result in (
        recover("collect", "--data", data, "--output", data.parent / "x.json"),
        recover("plan", "--data", data, "--lost", "2,3", "--output", data.parent / "y.json"),
        apply(data, file),
    ):
        assert result.exit_code == 1 and "in use by process" in result.output
    directory.close()


def test_empty_directory_is_rejected_and_left_empty(data: Path, tmp_path: Path) -> None:
    file, empty = plan(data), tmp_path / "empty"
    empty.mkdir()
    assert "not an Argosy data directory" in apply(empty, file).output
    assert list(empty.iterdir()) == []


def test_plan_for_another_cluster_is_rejected(data: Path, tmp_path: Path) -> None:
    file = plan(data)
    with argosy.open(tmp_path / "other") as db:
        db[b"a"] = b"b"
    result = apply(tmp_path / "other", file)
    assert result.exit_code == 1 and "belongs to cluster" in result.output
    with argosy.open(tmp_path / "other") as db:
        assert db[b"a"] == b"b"


def test_wrong_truncated_and_existing_files_are_rejected(data: Path) -> None:
    file, other = plan(data), data.parent / "node1.json"
    recover("collect", "--data", data, "--output", other)
    assert "argosy recover collect" in apply(data, other).output
    file.write_text(file.read_text()[:-100])
    assert "cannot read" in apply(data, file).output
    assert "already exists" in recover("collect", "--data", data, "--output", other).output


def test_unknown_lost_node_is_rejected(tmp_path: Path) -> None:
    with argosy.open(tmp_path / "data") as db:
        db[b"a"] = b"b"
    result = recover("plan", "--data", tmp_path / "data", "--lost", "7", "--output", tmp_path / "plan.json")
    assert result.exit_code == 1 and "no surviving node knows nodes 7" in result.output
