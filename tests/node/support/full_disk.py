"""Simulates a full disk for one process by limiting the size of its files (RLIMIT_FSIZE)."""

import resource
from collections.abc import Iterator
from contextlib import contextmanager, suppress


def limit_file_size(pid: int, size: int) -> None:
    """Limit the file size for the process `pid`, or for this process if `pid` is 0. A size of -1 lifts the limit."""
    _, hard = resource.prlimit(pid, resource.RLIMIT_FSIZE)
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (hard if size < 0 else size, hard))


@contextmanager
def disk_full(size: int, pid: int = 0) -> Iterator[None]:
    limit_file_size(pid, size)
    try:
        yield
    finally:
        with suppress(ProcessLookupError):
            limit_file_size(pid, -1)
