"""The rows that a request is expected to read, so that their pages can be fetched before it runs.

A footprint is only a hint. A wrong one costs time, and never changes a result.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple


class ScanWindow(NamedTuple):
    """The first rows of [start, end), or with `reverse` the last ones. A limit of 0 stands for that of one reply."""

    start: bytes
    end: bytes
    rows_max: int = 0
    bytes_max: int = 0
    reverse: bool = False


class Footprint(NamedTuple):
    """Keys that are looked up, and spans that are scanned.

    A message states it in its own keys. A state machine translates those to row prefixes, and fills in the limits.
    """

    keys: Sequence[bytes] = ()
    windows: Sequence[ScanWindow] = ()


NO_FOOTPRINT: Final = Footprint()
