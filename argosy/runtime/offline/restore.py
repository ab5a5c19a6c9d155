"""`argosy.restore`, which creates a data directory from a backup.

A private node loads the backup in a subdirectory. Its files are then moved up, and the identity file goes last. Until
then no node opens the directory (node/storage/disk/data_dir.py), and another restore starts afresh. Renaming the whole
directory into place would be simpler, but is impossible if it is a mount point.
"""

import fcntl
import os
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from datetime import datetime
from pathlib import Path
from typing import Any, Final

from argosy.api.backup_methods import TIMESTAMP_GAP, ProgressCallback
from argosy.backup.jobs import ignore_progress, run_job
from argosy.backup.manifest import BackupError
from argosy.backup.restore import Restore, RestoreInfo, RestoreOptions
from argosy.backup.storage.base import StrPath, file_errors
from argosy.node.base.files import make_directory, sync_directory
from argosy.node.base.pinned_path import DataPath, pinned
from argosy.node.base.terminal import escape_control_chars
from argosy.node.storage.disk.data_dir import RESTORE_DIRECTORY
from argosy.runtime.embedded import open_blocking
from argosy.runtime.entry import MEMORY_PATH, is_address
from argosy.runtime.local_node import NodeOptions

TIMEOUT_SECONDS: Final = 120.0  # A local node is never down, but its disk may be slow.
_MOVED_FILES: Final = ("lock", "state", "state.id", "journal", "journal.id", "identity")


def restore(
    source: StrPath,
    directory: StrPath,
    *,
    at: int | datetime | None = None,
    backup: int | None = None,
    timestamp_gap: int = TIMESTAMP_GAP,
    keep_settings: bool = False,
    progress: ProgressCallback = None,
    passphrase: str | bytes | None = None,
    ignore_placement: bool = False,
    restart_ttls: bool = False,
) -> RestoreInfo:
    """Create the data directory `directory` from a backup in `source`. The options are those of `Database.restore`.

    Raises `BackupError` before anything is written if the backup is damaged or the directory is not empty. After an
    interruption the directory cannot be opened, and the restore can be repeated.
    """
    if directory in ("", MEMORY_PATH) or is_address(directory):
        raise BackupError(f"{directory!r} is not a directory; to restore into a cluster, connect to it first")
    root = Path(directory).absolute()
    options = RestoreOptions(
        at,
        backup,
        timestamp_gap,
        keep_settings,
        progress or ignore_progress,
        passphrase,
        ignore_placement,
        restart_ttls,
    )
    with ExitStack() as resources:
        job = Restore(source, options, resources)
        run_job(job.select(), _without_database)
        _check_empty(root)
        run_job(job.verify(), _without_database)
        with _staging(root) as path, open_blocking(NodeOptions(path, attachable=False), False, TIMEOUT_SECONDS) as db:
            return run_job(job.load(db._core), db.runner.run)


def _without_database(coroutine: Any) -> None:
    raise AssertionError("this job must use only files")


def _check_empty(root: DataPath) -> None:
    """Raise `BackupError` unless the directory is missing, is empty, or holds only an unfinished restore."""
    with file_errors("read", root), suppress(FileNotFoundError):
        names = set(os.listdir(root)) - {"lost+found"}
        if RESTORE_DIRECTORY in names:
            names -= {RESTORE_DIRECTORY, *_MOVED_FILES[:-1]}
        if names:
            content = "a database" if "identity" in names else repr(min(names))
            raise BackupError(
                f"{escape_control_chars(str(root))} is not empty: it holds {content}; a restore never overwrites data, "
                "so use a new directory"
            )


@contextmanager
def _staging(root: DataPath) -> Iterator[DataPath]:
    """Yield the path for the private node, and move its files into `root` if the block succeeds."""
    with ExitStack() as stack:
        with file_errors("write", root):
            make_directory(root)
            root = stack.enter_context(pinned(root))
            path = root / RESTORE_DIRECTORY
            lock = os.open(root, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
            stack.callback(os.close, lock)
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise BackupError(f"another restore into {escape_control_chars(str(root))} is running") from None
            _check_empty(root)
            os.chmod(root, 0o700)
            make_directory(path)
            sync_directory(root)
            for each in (*(Path(root, name) for name in _MOVED_FILES[:-1]), *Path(path).iterdir()):
                _remove(each)
        yield path
        with file_errors("write", root):
            for name in _MOVED_FILES:
                os.rename(path / name, root / name)
                sync_directory(root)
            shutil.rmtree(path)
            with suppress(PermissionError):
                sync_directory(root / "..")


def _remove(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)
