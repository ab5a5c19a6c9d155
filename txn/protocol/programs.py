"""The interface of programs, which compute a result from the values of a span on the node that holds them.

The transaction layer does not interpret a program. The layer that owns a key space registers a loader for it.
"""

from collections.abc import Callable, Sequence
from functools import partial, wraps
from typing import NamedTuple, Protocol

from argosy.node.base.decimals import call_in_own_context
from argosy.ranges.state.blocks import ColumnDecoder

# No program and no value causes these. An assertion does fail on a row that is newer than its program's schema.
BUGS = (NameError, UnboundLocalError, RuntimeError)


class Declined(Exception):
    """A program cannot run on this node or on these values. The client must then read the values itself."""


def declining[**P, T](function: Callable[P, T]) -> Callable[P, T]:
    """Wrap a function of untrusted input so that it raises Declined for every error that such input can cause."""

    @wraps(function)
    def guarded(*args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return call_in_own_context(partial(function, *args, **kwargs))
        except Exception as error:
            if isinstance(error, Declined) or type(error) in BUGS:
                raise
            raise Declined(f"{type(error).__name__}: {str(error)[:200]}") from None

    return guarded


class DecodedSlice(NamedTuple):
    """A slice from the block cache: the values of a run's `columns`, and about the length of their text.

    `fetch` reads the stored value at a position. It is valid only during the step.
    """

    row_count: int
    columns: Sequence[Sequence[object]]
    text_length: int
    fetch: Callable[[int], bytes]


class ProgramRun(Protocol):
    """One execution of a program, which takes the values of consecutive slices of a span.

    A slice may have up to `rows_max` values and about `bytes_max` bytes, which bounds the time that `add` takes.
    `setup_work` is the cost of loading the program, in scanned keys. `is_full` means that the result is due.
    Unless `columns` is None, `add` also takes those in place of the values. If they are empty, only the number of
    values matters, and `add` may be given other bytes. `fetches_max` bounds the calls of `fetch` for one slice.
    """

    rows_max: int
    bytes_max: int
    setup_work: int
    is_full: bool
    columns: tuple[ColumnDecoder, ...] | None
    fetches_max: int

    def add(self, values: list[bytes] | DecodedSlice) -> None:
        """Process a slice. Raises Declined, after which the run is unusable."""
        ...

    def result(self) -> bytes:
        """Return the encoded result for all slices. Raises Declined."""
        ...


# A function of an untrusted program and its arguments. It raises Declined if either is invalid.
ProgramLoader = Callable[[bytes, bytes], ProgramRun]
PROGRAM_LOADERS: dict[bytes, ProgramLoader] = {}  # by key space
