"""The temporary files and memory limit of a SQL engine in a real process."""

import os
from typing import IO

from argosy.sql.base.limits import SPILL_BYTES_MAX
from argosy.sql.executor.spill.workspace import Workspace
from argosy.txn.protocol.errors import BadInput


def system_workspace() -> Workspace:
    """Return a workspace that spills to the temporary directory, with the limits that the environment sets.

    Raises BadInput if a limit is not a number.
    """
    disk_limit = _mebibytes("ARGOSY_SQL_TEMP_MB", 0)
    return Workspace(
        _open_temporary_file,
        _mebibytes("ARGOSY_SQL_MEMORY_MB", 1),
        SPILL_BYTES_MAX if disk_limit is None else disk_limit,
    )


def _mebibytes(name: str, least: int) -> int | None:
    text = os.environ.get(name, "").strip()
    if not text:
        return None
    if not (text.isascii() and text.isdigit() and len(text) < 12 and int(text) >= least):
        raise BadInput(f"{name} must be a whole number of MiB, at least {least}, not {text[:40]!r}")
    return int(text) << 20


def _open_temporary_file() -> IO[bytes]:
    """Open a file that only this user can read. It has no name, so it vanishes even if the process is killed."""
    import tempfile  # Most programs never spill.

    return tempfile.TemporaryFile(buffering=0, prefix="argosy-sql-")
