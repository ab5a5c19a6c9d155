"""The interface of programs, which compute a result from the values of a span on the node that holds them.

The transaction layer does not interpret a program. The layer that owns a key space registers a loader for it.
"""

from collections.abc import Callable
from typing import Protocol


class Declined(Exception):
    """A program cannot run on this node or on these values. The client must then read the values itself."""


class ProgramRun(Protocol):
    """One execution of a program, which takes the values of consecutive slices of a span.

    A slice may have up to `rows_max` values and about `bytes_max` bytes, which bounds the time that `add` takes.
    `setup_work` is the cost of loading the program, in scanned keys. `is_full` means that the result is due.
    If `reads_values` is false, only the number of values matters, and `add` may be given other bytes in their place.
    """

    rows_max: int
    bytes_max: int
    setup_work: int
    is_full: bool
    reads_values: bool

    def add(self, values: list[bytes]) -> None:
        """Process a slice. Raises Declined, after which the run is unusable."""
        ...

    def result(self) -> bytes:
        """Return the encoded result for all slices. Raises Declined."""
        ...


# A function of an untrusted program and its arguments. It raises Declined if either is invalid.
ProgramLoader = Callable[[bytes, bytes], ProgramRun]
PROGRAM_LOADERS: dict[bytes, ProgramLoader] = {}  # by key space
