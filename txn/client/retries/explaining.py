"""The explanation of a repeated conflict: where the program has read the key, and which rival has written it.

Nothing is recorded until a transaction has had a conflict.
"""

import sys
from collections import deque
from contextlib import suppress
from itertools import islice
from types import FrameType
from typing import Final, NamedTuple
from weakref import ref

from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import RequestRejected
from argosy.node.base.spans import Span
from argosy.node.base.terminal import escape_control_chars
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.contention.messages import GetRival, RivalResponse

SITES_MAX: Final = 10_000  # for keys, and likewise for spans
COMMITS_MAX: Final = 128
COMMIT_KEYS_MAX: Final = 256  # Further keys of a commit are not remembered.
RIVAL_SECONDS: Final = 0.5
_LIBRARIES: Final = frozenset(("argosy", "sqlalchemy", "collections", "contextlib", "asyncio", "trio"))


class _Commit(NamedTuple):
    cluster: bytes
    commit_ts: int
    keys: frozenset[bytes]
    function: str


# The latest commits of this process. The traces own them, so the list is empty while there is no trace.
watched_commits: list[ref[deque[_Commit]]] = []


def _program_frame() -> FrameType | None:
    frame: FrameType | None = sys._getframe()
    while frame is not None and str(frame.f_globals.get("__name__")).partition(".")[0] in _LIBRARIES:
        frame = frame.f_back
    return frame


def function_name(function: object) -> str:
    """Return the name of a function, or of the one in a `partial`. Its arguments may be confidential."""
    return str(getattr(getattr(function, "func", function), "__qualname__", type(function).__qualname__))


def note_commit(attempt: KvTransaction, function: object = None) -> None:
    """Remember a transaction that has committed. Without a `function`, it belongs to the calling one."""
    if function is None and (frame := _program_frame()) is not None:
        name = frame.f_code.co_qualname
    else:
        name = function_name(function)
    if keys := frozenset(islice(attempt.state.writes.recent, COMMIT_KEYS_MAX)):
        _shared_commits().append(_Commit(attempt.database.router.cluster, attempt.timestamp, keys, name))


def noting_commit(commit: Coro[int], attempt: KvTransaction, function: object) -> Coro[int]:
    """Run a commit, and note it in the same step, before the transactions that it has aborted ask for their rival."""
    commit_ts = yield from commit
    note_commit(attempt, function)
    return commit_ts


def _shared_commits() -> deque[_Commit]:
    for each in tuple(watched_commits):
        if (commits := each()) is not None:
            return commits
    commits = deque(maxlen=COMMITS_MAX)
    watched_commits.append(ref(commits, _forget_commits))
    return commits


def _forget_commits(dead: ref[deque[_Commit]]) -> None:
    watched_commits.remove(dead)


class ReadTrace:
    """The lines of a program at which one attempt has read its keys and spans."""

    def __init__(self, attempt: KvTransaction) -> None:
        self.attempt = attempt
        self._keys: dict[bytes, str] = {}
        self._spans: dict[Span, str] = {}
        self._commits = _shared_commits()

    def follow[T](self, call: Coro[T]) -> Coro[T]:
        """Return a coroutine that runs `call`, and credits its reads to the line of the program that is running now."""
        frame = _program_frame()
        site = "" if frame is None else f"{frame.f_code.co_filename}:{frame.f_lineno} in {frame.f_code.co_qualname}"
        return self._record(call, site)

    def _record[T](self, call: Coro[T], site: str) -> Coro[T]:
        try:
            return (yield from call)
        finally:
            state = self.attempt.state
            for key in islice(reversed(state.reads.keys), SITES_MAX - len(self._keys)):
                if key in self._keys:
                    break
                self._keys[key] = site
            for span in islice(reversed(state.reads.spans), SITES_MAX - len(self._spans)):
                if span in self._spans:
                    break
                self._spans[span] = site

    def explain(self, range_key: bytes) -> Coro[str]:
        """Return what is known about a conflict on a key, as a remark in parentheses, or an empty string."""
        scans = (site for (start, end), site in self._spans.items() if start <= range_key < end)
        site = self._keys.get(range_key) or next(scans, "")
        rival = self._local_rival(range_key) or (yield from self._remote_rival(range_key))
        facts = [f"{verb} {fact}" for verb, fact in (("read at", site), ("written by", rival)) if fact]
        return f" ({'; '.join(facts)})" if facts else ""

    def _local_rival(self, range_key: bytes) -> str:
        cluster = self.attempt.database.router.cluster
        for each in reversed(tuple(self._commits)):
            if each.cluster == cluster and each.commit_ts > self.attempt.start_ts and range_key in each.keys:
                return f"{each.function} in this process"
        return ""

    def _remote_rival(self, range_key: bytes) -> Coro[str]:
        with suppress(RequestRejected):  # The cluster is too old, or the user may not read the key.
            query = GetRival(range_key, self.attempt.start_ts)
            result = yield from self.attempt.database.router.call(range_key, query, RIVAL_SECONDS)
            if type(result.reply) is RivalResponse:
                return escape_control_chars(result.reply.client)
        return ""
