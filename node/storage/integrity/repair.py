"""Prepares a state store for a start: upgrades an older format, and rebuilds a corrupt file.

A corrupt B+tree is never written to. Its intact rows are copied into a new file, which replaces it atomically. In the
new file, every replica that lost a row has no rows at all and is marked as quarantined. The old file is kept as
`corrupt-N.mdb` until the cluster has replaced those replicas. If a damaged replica is the only voter of its group, no
other copy exists, so the node refuses to start and nothing is changed.
"""

import fcntl
import logging
import os
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple
lazy import shutil

import lmdb

from argosy.node.base.errors import DiskError
from argosy.node.base.files import create_file, create_for_owner, exists, make_directory, sync_directory
from argosy.node.base.pinned_path import DataPath
from argosy.node.base.spans import Span, SpanSet
from argosy.node.base.terminal import format_groups
from argosy.node.protocol.replica_state import decode_replica_state, decode_tombstone, encode_quarantine
from argosy.node.raft.membership import all_members
from argosy.node.storage.disk.data_dir import store_directories
from argosy.node.storage.disk.lmdb_btree import KEYS_END, TreeReader
from argosy.node.storage.disk.lmdb_environment import STATE_MAP_DIVISOR, describe_error, map_size, open_environment
from argosy.node.storage.disk.suspect_marker import MARKER_FILE, clear_suspect_marker, diverged_replicas
from argosy.node.storage.integrity.inspection import Inspection, SurvivingRows, inspect_state, open_data_file
from argosy.node.storage.state.digests import encode_digest, split_into_segments
from argosy.node.storage.state.format import (
    DIGESTS_TREE,
    FORMAT_KEY,
    METADATA_TREE,
    ROWS_TREE,
    STATE_FORMAT,
    TREES,
    applied_index_key,
    decode_replica_states,
    encode_row,
    replica_state_key,
)
from argosy.node.storage.state.long_keys import LongKeyCursor
from argosy.node.storage.state.store import CORRUPT_FILE_PATTERN

BYTES_PER_COMMIT = 32 << 20
PROGRESS_LOG_ROWS_MIN = 200_000  # An inspection of more rows takes over a second, so it is logged.

ReplicaStates = Mapping[int, tuple[int, bytes]]  # The applied index and replica state of each group.
FindAffected = Callable[[ReplicaStates, SpanSet, Collection[int]], dict[int, Span]]
"""Given the lost keys and the diverged groups, returns the span of every replica that must be quarantined."""

_log = logging.getLogger("argosy")


class DamagedReplicas(NamedTuple):
    """The damaged replicas of a node: those that other voters can replace, and those that are the only copy."""

    replaceable: dict[int, Span]
    irreplaceable: dict[int, Span]


def repair_or_upgrade(path: DataPath, find_affected: FindAffected) -> None:
    """Inspect a state store, and leave it intact and in the current format. Raises `DiskError`."""
    with writer_lock(path):
        inspection = inspect_state(path, _progress_logger(path))
        damage = assess_damage(path, inspection, find_affected)
        if damage.irreplaceable:
            raise DiskError(
                f"{path.parent} is corrupt: {format_groups(damage.irreplaceable)} lost data "
                f"({inspection.problem}), and this node holds the only copy. Nothing was changed. Restore a "
                f"backup, or copy what is still readable with `argosy check --data {path.parent} "
                "--salvage-to NEW_DIRECTORY`"
            )
        try:
            if inspection.problem or damage.replaceable:
                _rebuild(path, inspection, damage.replaceable)
            elif not inspection.has_digests:
                _add_digests(path)
            clear_suspect_marker(path)
        except (lmdb.Error, OSError) as error:
            action = (
                "rebuilt, which needs free disk space for a second copy"
                if inspection.has_digests or inspection.problem
                else "upgraded"
            )
            raise DiskError(f"{path} could not be {action}: {describe_error(error)}; nothing was changed") from error


def assess_damage(path: DataPath, inspection: Inspection, find_affected: FindAffected) -> DamagedReplicas:
    """Work out which replicas are damaged."""
    return classify_damage(
        decode_replica_states(inspection.records.items(), path), inspection.lost, diverged_replicas(path), find_affected
    )


def classify_damage(
    replica_states: ReplicaStates, lost: SpanSet, diverged_pairs: Iterable[tuple[int, int]], find_affected: FindAffected
) -> DamagedReplicas:
    """Classify the damaged replicas by whether their group has another voter.

    A replica is damaged if it lost keys, or if its (group, replica id) pair is in `diverged_pairs`.
    """
    live = {
        group_id: decode_replica_state(replica_state)
        for group_id, (_, replica_state) in replica_states.items()
        if not decode_tombstone(replica_state)
    }
    diverged = [
        group_id for group_id, replica_id in diverged_pairs if group_id in live and live[group_id][0] == replica_id
    ]
    damage = DamagedReplicas({}, {})
    for group_id, span in find_affected(replica_states, lost, diverged).items():
        replica_id, configuration, _, _ = live[group_id]
        others = [each for each in all_members(configuration) if each.replica_id != replica_id]
        is_only_voter = all(each in configuration.learners for each in others)
        (damage.irreplaceable if is_only_voter else damage.replaceable)[group_id] = span
    return damage


def salvage(path: DataPath, inspection: Inspection, damage: DamagedReplicas, target: Path) -> None:
    """Copy the data directory of the state store in `path` to a new one, with only the readable rows.

    Replicas that are the only copy keep what is left of their rows. Further stores are left out. Raises
    `DiskError`.
    """

    def excluded_files(directory: str, names: list[str]) -> list[str]:
        if Path(directory) == Path(path):
            return [name for name in names if name.endswith(".mdb") or name == MARKER_FILE]
        return [each.name for number, each in store_directories(Path(directory)).items() if number > 1]

    unfinished = target.with_name(f"{target.name}.partial")
    try:
        unfinished.mkdir(mode=0o700)
    except OSError as error:
        raise DiskError(f"{unfinished} cannot be created: {error.strerror}") from error
    try:
        shutil.copytree(path.parent, unfinished, ignore=excluded_files, dirs_exist_ok=True)
        _copy_sound_rows(path, inspection, damage.replaceable, unfinished / path.name)
        os.sync()
        unfinished.rename(target)
        sync_directory(target.parent)
    except (lmdb.Error, OSError) as error:
        raise DiskError(f"{target} could not be written: {describe_error(error)}") from error
    finally:
        shutil.rmtree(unfinished, ignore_errors=True)


@contextmanager
def writer_lock(path: DataPath) -> Iterator[None]:
    """Hold the writer's lock. This waits until the writer process of a killed node has exited."""
    try:
        lock = create_file(path / "writer.lock", os.O_RDWR)
    except OSError as error:
        raise DiskError(f"the state store {path} cannot be opened: {error}") from error
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            yield
        finally:
            fcntl.flock(lock, fcntl.LOCK_UN)  # A forked child may share the descriptor.
    finally:
        os.close(lock)


def _progress_logger(path: DataPath) -> Callable[[int, int], None]:
    """Return a progress callback that logs each tenth of a large store."""
    tenths = -1

    def progress(done: int, total: int) -> None:
        nonlocal tenths
        if total > PROGRESS_LOG_ROWS_MIN and 10 * done // total > tenths:
            tenths = 10 * done // total
            _log.warning("checking the %d rows of %s before the start: %d %%", total, path, 10 * tenths)

    return progress


def _open_environment(path: DataPath) -> Any:
    return open_environment(path, map_size(path, STATE_MAP_DIVISOR), max_dbs=len(TREES))


def _add_digests(path: DataPath) -> None:
    """Upgrade an intact store in place, in one transaction."""
    with open_data_file(path) as fd:
        reader = TreeReader(fd)
        records = [
            encode_digest(*each)
            for each in split_into_segments(b"", reader.rows(reader.tree(ROWS_TREE), b"", KEYS_END), path)
        ]
    with _open_environment(path) as environment, environment.begin(write=True) as transaction:
        transaction.cursor(db=environment.open_db(DIGESTS_TREE, txn=transaction)).putmulti(records)
        transaction.put(FORMAT_KEY, STATE_FORMAT, db=environment.open_db(METADATA_TREE, txn=transaction))


def _rebuild(path: DataPath, inspection: Inspection, quarantined: dict[int, Span]) -> None:
    directory, file = path / "rebuild", path / "data.mdb"
    problem = inspection.problem or "its rows differ from those of the other replicas"
    _log.error("%s is corrupt: %s; copying the intact rows to a new file", file, problem)
    try:
        shutil.rmtree(directory, ignore_errors=True)
        make_directory(directory)
        _copy_sound_rows(path, inspection, quarantined, directory)
        names = (path / CORRUPT_FILE_PATTERN.replace("*", str(number)) for number in count(1))
        backup = next(name for name in names if not exists(name))
        try:
            os.link(file, backup)
        except OSError:  # Some file systems have no hard links.
            create_for_owner(backup)
            shutil.copy(file, backup)
        sync_directory(path)
        os.replace(directory / "data.mdb", file)
        sync_directory(path)
    finally:
        shutil.rmtree(directory, ignore_errors=True)
    if quarantined:
        _log.error(
            "quarantined this node's replica of %s; the old data stays in %s until the other replicas have taken over",
            format_groups(quarantined),
            backup,
        )
    else:
        _log.warning("%s was rebuilt, and no data was lost", file)


def _copy_sound_rows(path: DataPath, inspection: Inspection, quarantined: dict[int, Span], target: DataPath) -> None:
    """Write a new environment with the surviving rows of all replicas that are not quarantined."""
    records = {**inspection.records, FORMAT_KEY: STATE_FORMAT}
    replica_states = decode_replica_states(inspection.records.items(), path)
    dropped = SpanSet()
    for group_id, span in quarantined.items():
        dropped.add(*span)
        replica_state = encode_quarantine(decode_replica_state(replica_states[group_id][1])[0])
        for key, value in ((applied_index_key(group_id), bytes(8)), (replica_state_key(group_id), replica_state)):
            records[key] = encode_row(key, 0, value)
    size = map_size(path, STATE_MAP_DIVISOR)
    with open_data_file(path) as fd, open_environment(target, size, max_dbs=len(TREES)) as environment:
        survivors = SurvivingRows(TreeReader(fd), ROWS_TREE, inspection.has_long_keys)
        rows = (row for row in survivors.rows() if dropped.containing(row[0]) is None)
        append = partial(_append, environment, target, inspection.has_long_keys)
        segments = split_into_segments(b"", _append_in_batches(append, rows), path)
        append(DIGESTS_TREE, [encode_digest(*each) for each in segments])
        append(METADATA_TREE, sorted(records.items()))


def _append_in_batches(
    append: Callable[[bytes, list[tuple[bytes, bytes]]], None], rows: Iterable[tuple[bytes, bytes]]
) -> Iterator[tuple[bytes, bytes]]:
    """Pass ascending rows through, and append them to the `rows` tree in transactions of bounded size."""
    batch: list[tuple[bytes, bytes]] = []
    size = 0
    for row in rows:
        yield row
        batch.append(row)
        size += len(row[0]) + len(row[1])
        if size >= BYTES_PER_COMMIT:
            append(ROWS_TREE, batch)
            batch, size = [], 0
    append(ROWS_TREE, batch)


def _append(
    environment: Any, path: DataPath, has_long_keys: bool, name: bytes, rows: list[tuple[bytes, bytes]]
) -> None:
    with environment.begin(write=True, db=environment.open_db(name)) as transaction:
        if has_long_keys:
            LongKeyCursor(transaction.cursor(), path).putmulti(rows)
        else:
            transaction.cursor().putmulti(rows, append=True)
