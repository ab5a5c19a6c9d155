"""Searches with a regular expression, which run in a thread, without the GIL, unless they end at once.

The `regex` library checks its time limit only once in 256 steps, and one step can read the whole text. A search in a
long text therefore starts in a thread.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from itertools import islice

lazy from regex import Match, Pattern

from argosy.sql.base.pausing import Threads, paced
from argosy.sql.functions.pg_library.greediness import ShortestMatcher

INLINE_WORK_MAX = 500_000  # the length of the text times that of the pattern
INLINE_SECONDS = 0.01
BATCH_MATCHES_MAX = 4_096
# A thread cannot be stopped. Attempts get growing shares of the time limit, so that a cancelled search ends soon.
ATTEMPT_SHARES = (1 / 32, 1 / 8, 27 / 32)
THREADS_MAX = 2  # for each of those attempts, so that a quick search does not wait for the slowest ones
_THREADS = tuple(Threads("argosy-match", THREADS_MAX, "search a text of this length") for _ in ATTEMPT_SHARES)
Matches = list["Match[str]"]


def find_in_batches(
    compiled: "Pattern[str] | ShortestMatcher", text: str, position: int, timeout: float, in_threads: bool
) -> Iterator["Match[str]"]:
    """Yield the matches from `position` on. Raises `TimeoutError` if a batch of them takes more than `timeout`.

    The library counts the CPU time of the whole process, so no search may stay open while the caller has a match.
    """

    def search(start: int, count: int, seconds: float) -> Matches:
        return list(islice(compiled.finditer(text, start, timeout=seconds), count))

    count = 1
    repeated = 0  # A search that starts at an empty match finds it again.
    while True:
        batch = partial(search, position, repeated + count)
        matches = _attempt(batch, timeout, in_threads)[repeated:]
        yield from paced(matches)
        if len(matches) < count:
            return
        position = matches[-1].end()
        repeated = int(matches[-1].start() == position)
        count = min(8 * count, BATCH_MATCHES_MAX)


def _attempt(search: Callable[[float], Matches], timeout: float, in_threads: bool) -> Matches:
    if not in_threads:
        with suppress(TimeoutError):
            return search(INLINE_SECONDS)
    for share, threads in zip(ATTEMPT_SHARES, _THREADS, strict=True):
        with suppress(TimeoutError):
            return threads.call(partial(search, share * timeout))
    raise TimeoutError
