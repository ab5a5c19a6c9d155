"""The log and the count of internal errors that a process survives (docs/internals/replication.md#failure-handling)."""

import logging
import os
import traceback
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path
from typing import Final

from argosy.node.base.errors import NodeError

TRACEBACK_FRAMES: Final = 8
# The tests name a file in this variable, in which they collect the errors of all processes that they start.
ERROR_FILE_VARIABLE: Final = "ARGOSY_INTERNAL_ERRORS_FILE"
# The contained errors of this process, by `origin_of`.
contained_errors: Final[Counter[str]] = Counter()
# The simulator turns this off, so that an internal error ends its run.
contains_errors: Final = ContextVar("contains_errors", default=True)
_log = logging.getLogger("argosy")


def origin_of(error: BaseException) -> str:
    """Return the innermost frames of an error's traceback on one line. This reads no source file."""
    frames = list(traceback.walk_tb(error.__traceback__))[-TRACEBACK_FRAMES:]
    return " < ".join(f"{'/'.join(Path(frame.f_code.co_filename).parts[-2:])}:{line}" for frame, line in frames[::-1])


def is_storage_failure(error: BaseException) -> bool:
    """Return whether an error comes from the node's files, so that the node must stop."""
    return isinstance(error, (NodeError, OSError)) or type(error).__module__ == "lmdb"


def count_error(origin: str) -> int:
    """Count a contained error, and return how often it has occurred."""
    contained_errors[origin] += 1
    if path := os.environ.get(ERROR_FILE_VARIABLE):
        with suppress(OSError), open(path, "a") as file:
            print(origin, file=file)
    return contained_errors[origin]


def contain(place: str, error: BaseException) -> None:
    """Count an error, and log its 1st, 2nd, 4th, ... occurrence. Its message may quote a value, and is left out."""
    if not contains_errors.get():
        raise error
    origin = origin_of(error)
    count = count_error(origin)
    if count.bit_count() == 1:
        _log.error(
            "internal error contained in %s (occurrence %d): %s at %s", place, count, type(error).__name__, origin
        )


@contextmanager
def containing(place: str) -> Iterator[None]:
    """Contain an error of a block or of a decorated function, which must not call Raft or the storage."""
    try:
        yield
    except Exception as error:
        contain(place, error)
