"""The interface of a place that holds backups. Each backup is a numbered folder, which its manifest completes."""

import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from os import PathLike
from typing import IO, Final

from argosy.backup.manifest import BackupError, Manifest
from argosy.node.base.pinned_path import shown_filename
from argosy.node.base.terminal import escape_control_chars

MANIFEST_FILE: Final = "manifest"
LOCK_FILE: Final = "backup.lock"
BACKUP_NAME: Final = re.compile(r"[0-9]{6}|[1-9][0-9]{6,11}")

StrPath = str | PathLike[str]


class RequestFailed(OSError):
    """Remote storage did not answer or refused, which says nothing about the backups in it."""


class Unreachable(BackupError):
    """The `BackupError` for `RequestFailed`."""


@contextmanager
def skipping_damage() -> Iterator[None]:
    """Suppress a `BackupError` about the backups themselves."""
    try:
        yield
    except Unreachable:
        raise
    except BackupError:
        pass


@contextmanager
def file_errors(action: str, path: object) -> Iterator[None]:
    """Turn an `OSError` into a `BackupError` that says which `action` failed."""
    try:
        yield
    except OSError as error:
        text = f"cannot {action} {shown_filename(error) or path}: {error.strerror or error}"
        raise (Unreachable if isinstance(error, RequestFailed) else BackupError)(escape_control_chars(text)) from error


def folder_name(number: int) -> str:
    """Return the name of a backup's folder."""
    return f"{number:06d}"


class Storage(ABC):
    """A place for backups. A file's `name` is relative to it. Methods raise `OSError` or `BackupError`."""

    @abstractmethod
    def path(self, name: str = "") -> str:
        """Return the full path or URL of a file, for messages."""

    @abstractmethod
    def numbers(self) -> list[int]:
        """Return the numbers of the finished backups in ascending order."""

    @abstractmethod
    def has(self, name: str) -> bool:
        """Return whether a file or folder exists, or for an empty name the place itself."""

    @abstractmethod
    def is_unfinished(self) -> bool:
        """Return whether there are files of a backup that is running or was interrupted."""

    @abstractmethod
    def size(self, name: str) -> int:
        """Return the bytes of a file."""

    @abstractmethod
    def open(self, name: str) -> IO[bytes]:
        """Open a file for reading from its start to its end."""

    @abstractmethod
    def begin(self, resources: ExitStack) -> None:
        """Prepare for a new backup. Closing `resources` removes its files unless it was committed."""

    @abstractmethod
    def create(self, number: int, backup_id: str, file: str, resources: ExitStack) -> Callable[[bytes], object]:
        """Create a file of the new backup, and return the function that appends to it."""

    @abstractmethod
    def commit(self, manifest: Manifest, content: bytes) -> None:
        """Make the created files durable, and then finish the backup with `content` as its manifest."""

    @abstractmethod
    def remove_below(self, boundary: int, kept: set[int]) -> None:
        """Remove the backups below the number `boundary`, except `kept`. The newest goes first, so no chain breaks."""
