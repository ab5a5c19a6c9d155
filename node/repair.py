"""Prepares a state store for a start: upgrades an older format, and rebuilds a corrupt file.

A corrupt B+tree is never written to. Its sound rows are copied into a new file, which replaces it atomically. In the
new file, every replica that lost a row has no rows at all and a quarantine mark. The old file is kept as
`corrupt-N.mdb` until the cluster has replaced those replicas. If a damaged replica is the only voter of its group, no
other copy exists, so the node refuses to start and nothing is changed.
"""

import fcntl
import logging
import os
import shutil
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

import lmdb

from node.btree import KEYS_END, TreeReader
from node.digests import divide, encode_digest
from node.directory import sync_folder
from node.environment import STATE_MAP_DIVISOR, explain, map_size, open_environment
from node.errors import DiskError, UpgradeNeeded
from node.inspection import Inspection, Survivors, data_file, inspect
from node.layout import DIGESTS, FORMAT, FORMAT_KEY, MARKS, ROWS, TREES, decode_marks, index_key, mark_key, pack
from node.mark import decode_mark, encode_quarantine, read_tombstone
from node.raft.membership import members
from node.spans import Span, SpanSet
from node.state import KEPT_FILES, State
from node.suspicion import MARKER_FILE, clear_suspicion, diverged_replicas, is_suspect
from node.terminal import group_names

BYTES_PER_COMMIT = 32 << 20
ANNOUNCED_ROWS = 200_000  # An inspection of more rows takes over a second, so it is logged.

Marks = Mapping[int, tuple[int, bytes]]  # the applied index and replica state of each group
Affected = Callable[[Marks, SpanSet, Collection[int]], dict[int, Span]]
"""Given the lost keys and the diverged groups, returns the span of every replica that must be quarantined."""

_log = logging.getLogger("argosy")


class Damage(NamedTuple):
    """The damaged replicas of a node: those that other voters can replace, and those that are the only copy."""

    replaceable: dict[int, Span]
    irreplaceable: dict[int, Span]


def open_state(path: Path, notify: Callable[[object], None], affected: Affected, inspect_first: bool = False) -> State:
    """Open a state store, after an upgrade or a repair if it needs one. Raises `DiskError`."""
    if not (inspect_first or is_suspect(path)):
        try:
            return State(path, notify)
        except UpgradeNeeded:
            pass
    prepare(path, affected)
    return State(path, notify)


def prepare(path: Path, affected: Affected) -> None:
    """Inspect a state store, and leave it sound and in the current format. Raises `DiskError`."""
    with writer_lock(path):
        found = inspect(path, _announce(path))
        damage = assess(path, found, affected)
        if damage.irreplaceable:
            raise DiskError(
                f"{path.parent} is corrupt: {group_names(damage.irreplaceable)} lost data ({found.problem}), and this "
                "node holds the only copy. Nothing was changed. Restore a backup, or copy what is still readable with "
                f"`argosy check --data {path.parent} --salvage-to NEW_DIRECTORY`"
            )
        try:
            if found.problem or damage.replaceable:
                _rebuild(path, found, damage.replaceable)
            elif not found.has_digests:
                _add_digests(path)
            clear_suspicion(path)
        except (lmdb.Error, OSError) as error:
            work = "rebuilt, which needs room for a second copy" if found.has_digests or found.problem else "upgraded"
            raise DiskError(f"{path} could not be {work}: {explain(error)}; nothing was changed") from error


def assess(path: Path, found: Inspection, affected: Affected) -> Damage:
    """Work out which replicas are damaged."""
    return classify(decode_marks(found.records.items(), path), found.lost, diverged_replicas(path), affected)


def classify(marks: Marks, lost: SpanSet, condemned: Iterable[tuple[int, int]], affected: Affected) -> Damage:
    """Sort the replicas that lost keys, and the `condemned` (group, replica id) pairs, by whether others can vote."""
    live = {group: decode_mark(mark) for group, (_, mark) in marks.items() if not read_tombstone(mark)}
    diverged = [group for group, replica in condemned if group in live and live[group][0] == replica]
    damage = Damage({}, {})
    for group, span in affected(marks, lost, diverged).items():
        replica, configuration, _, _ = live[group]
        others = [each for each in members(configuration) if each.replica != replica]
        alone = all(each in configuration.learners for each in others)
        (damage.irreplaceable if alone else damage.replaceable)[group] = span
    return damage


def salvage(path: Path, found: Inspection, damage: Damage, target: Path) -> None:
    """Copy the data directory of the state store in `path` to a new one, with only the readable rows.

    Replicas that are the only copy keep what is left of their rows. Raises `DiskError`.
    """

    def left_out(folder: str, names: list[str]) -> list[str]:
        return [name for name in names if name.endswith(".mdb") or name == MARKER_FILE] if Path(folder) == path else []

    partial = target.with_name(f"{target.name}.partial")
    try:
        partial.mkdir(mode=0o700)
    except OSError as error:
        raise DiskError(f"{partial} cannot be created: {error.strerror}") from error
    try:
        shutil.copytree(path.parent, partial, ignore=left_out, dirs_exist_ok=True)
        _copy_sound_rows(path, found, damage.replaceable, partial / path.name)
        os.sync()
        partial.rename(target)
        sync_folder(target.parent)
    except (lmdb.Error, OSError) as error:
        raise DiskError(f"{target} could not be written: {explain(error)}") from error
    finally:
        shutil.rmtree(partial, ignore_errors=True)


@contextmanager
def writer_lock(path: Path) -> Iterator[None]:
    """Wait until the writer process of a killed node has ended."""
    try:
        lock = os.open(path / "writer.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except OSError as error:
        raise DiskError(f"the state environment {path} cannot be opened: {error}") from error
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
    finally:
        os.close(lock)


def _announce(path: Path) -> Callable[[int, int], None]:
    """Return a progress callback that logs each tenth of a large store."""
    tenths = -1

    def progress(done: int, total: int) -> None:
        nonlocal tenths
        if total > ANNOUNCED_ROWS and 10 * done // total > tenths:
            tenths = 10 * done // total
            _log.warning("checking the %d rows of %s before the start: %d %%", total, path, 10 * tenths)

    return progress


def _open(path: Path) -> Any:
    return open_environment(path, map_size(path, STATE_MAP_DIVISOR), max_dbs=len(TREES))


def _add_digests(path: Path) -> None:
    """Upgrade a sound store in place, in one transaction."""
    with data_file(path) as descriptor:
        reader = TreeReader(descriptor)
        records = [encode_digest(*each) for each in divide(b"", reader.rows(reader.tree(ROWS), b"", KEYS_END), path)]
    with _open(path) as environment, environment.begin(write=True) as transaction:
        transaction.cursor(db=environment.open_db(DIGESTS, txn=transaction)).putmulti(records)
        transaction.put(FORMAT_KEY, FORMAT, db=environment.open_db(MARKS, txn=transaction))


def _rebuild(path: Path, found: Inspection, quarantined: dict[int, Span]) -> None:
    folder, file = path / "rebuild", path / "data.mdb"
    problem = found.problem or "its rows differ from those of the other replicas"
    _log.error("%s is corrupt: %s; copying the sound rows to a new file", file, problem)
    try:
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(mode=0o700)
        _copy_sound_rows(path, found, quarantined, folder)
        names = (path / KEPT_FILES.replace("*", str(number)) for number in count(1))
        kept = next(name for name in names if not name.exists())
        try:
            os.link(file, kept)
        except OSError:  # Some file systems have no hard links.
            shutil.copy(file, kept)
        sync_folder(path)
        os.replace(folder / "data.mdb", file)
        sync_folder(path)
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    if quarantined:
        _log.error(
            "quarantined this node's replica of %s; the old data stays in %s until the other replicas have taken over",
            group_names(quarantined),
            kept,
        )
    else:
        _log.warning("%s was rebuilt, and no data was lost", file)


def _copy_sound_rows(path: Path, found: Inspection, quarantined: dict[int, Span], target: Path) -> None:
    """Write a new environment with the surviving rows of all replicas that are not quarantined."""
    records, marks, dropped = (
        {**found.records, FORMAT_KEY: FORMAT},
        decode_marks(found.records.items(), path),
        SpanSet(),
    )
    for group, span in quarantined.items():
        dropped.add(*span)
        mark = encode_quarantine(decode_mark(marks[group][1])[0])
        for key, value in ((index_key(group), bytes(8)), (mark_key(group), mark)):
            records[key] = pack(key, 0, value)
    size = map_size(path, STATE_MAP_DIVISOR)
    with data_file(path) as descriptor, open_environment(target, size, max_dbs=len(TREES)) as environment:
        rows = (row for row in Survivors(TreeReader(descriptor), ROWS).rows() if dropped.around(row[0]) is None)
        digests = [encode_digest(*each) for each in divide(b"", _stored(environment, rows), path)]
        for name, content in ((DIGESTS, digests), (MARKS, sorted(records.items()))):
            _append(environment, name, content)


def _stored(environment: Any, rows: Iterable[tuple[bytes, bytes]]) -> Iterator[tuple[bytes, bytes]]:
    """Pass ascending rows through, and append them to the `rows` tree in transactions of bounded size."""
    batch: list[tuple[bytes, bytes]] = []
    size = 0
    for row in rows:
        yield row
        batch.append(row)
        size += len(row[0]) + len(row[1])
        if size >= BYTES_PER_COMMIT:
            _append(environment, ROWS, batch)
            batch, size = [], 0
    _append(environment, ROWS, batch)


def _append(environment: Any, name: bytes, rows: list[tuple[bytes, bytes]]) -> None:
    with environment.begin(write=True, db=environment.open_db(name)) as transaction:
        transaction.cursor().putmulti(rows, append=True)
