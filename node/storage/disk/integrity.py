"""Checks that an LMDB environment is intact, and is the one that this directory held at the last start.

LMDB trusts its pages, so a truncated or overwritten file can crash the process that maps it. The page structure is
therefore checked before the file is opened (node/storage/disk/lmdb_pages.py). Records and rows have their own
checksums.

Each environment has a random id, stored both inside it and in a file next to it. With the id, an environment that was
deleted, emptied or replaced is not mistaken for a new one. The id is the only thing that this module writes.
"""

import os
from typing import Any

from argosy.node.base.errors import RECOVERY_ADVICE, CorruptionError, DiskError
from argosy.node.base.files import exists, sync_directory, write_atomic
from argosy.node.base.pinned_path import DataPath
from argosy.node.storage.disk.lmdb_pages import CorruptPageError, check_pages

ID_BYTES = 16
ID_KEY = b"\x00"  # This sorts before every other key.


def id_path(path: DataPath) -> DataPath:
    """Return the path of the file that holds the id of the environment in `path`."""
    return path.parent / f"{path.name}.id"


def check_environment(path: DataPath, check_leaves: bool) -> bytes:
    """Check the environment in `path` before it is opened. Raises `DiskError` if it is damaged or missing.

    Returns the id recorded at the last start, or empty bytes if there is none. `check_leaves` is passed to
    `check_pages`.
    """
    file = path / "data.mdb"
    expected_id = read_environment_id(path)
    try:
        size = file.stat().st_size if exists(file) else 0
        if size:
            check_pages(file, check_leaves)
        elif expected_id:
            problem = "is empty" if exists(file) else "is missing"
            raise DiskError(f"{file} {problem}, but it held data when the node last ran; {RECOVERY_ADVICE}")
    except CorruptPageError as error:
        raise CorruptionError(f"{file} is corrupt: {error}; {RECOVERY_ADVICE}", str(error)) from error
    except OSError as error:
        raise DiskError(f"{file} cannot be read: {error}") from error
    return expected_id


def ensure_environment_id(path: DataPath, expected_id: bytes, environment: Any, database: Any = None) -> bytes:
    """Return the id stored in the open environment, and create one if it has none.

    Raises `DiskError` if `expected_id` is not empty and differs from the stored id.
    """
    with environment.begin(db=database) as transaction:
        stored_id = transaction.get(ID_KEY)
    if expected_id and stored_id != expected_id:
        raise DiskError(f"{path} was replaced or is corrupt: its id does not match {id_path(path)}; {RECOVERY_ADVICE}")
    if stored_id is None:
        stored_id = os.urandom(ID_BYTES)
        with environment.begin(write=True, db=database) as transaction:
            transaction.put(ID_KEY, stored_id)
    return bytes(stored_id)


def write_environment_id(path: DataPath, environment_id: bytes) -> None:
    """Record the environment's id. Every later start requires this environment and the other files beside it."""
    # The directory entries must be durable before the id file claims that the files exist.
    sync_directory(path)
    try:
        write_atomic(path.parent, id_path(path).name, environment_id)
    except OSError as error:
        raise DiskError(f"{id_path(path)} cannot be written: {error}") from error


def read_environment_id(path: DataPath) -> bytes:
    """Return the id that the environment in `path` had at the last start, or empty bytes if it never started."""
    try:
        stored_id = id_path(path).read_bytes()
    except FileNotFoundError:
        return b""
    except OSError as error:
        raise DiskError(f"{id_path(path)} cannot be read: {error}") from error
    if len(stored_id) != ID_BYTES:
        raise DiskError(
            f"{id_path(path)} is corrupt: it has {len(stored_id)} bytes instead of {ID_BYTES}; {RECOVERY_ADVICE}"
        )
    return stored_id
