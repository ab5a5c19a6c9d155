"""What stood when: whatever a node has answered of a time must be so for ever, and each attempt has one fate.

Owns `Timeline`, which hears every reply of every host and sees every version as it is applied first. Workloads find a
broken rule only where clients see something odd; here it is found as soon as it is broken:

    a read at T       tells the newest version below T of each key, whatever is written later            (R1 to R4, L2)
    a commit at C     has a version of each written key, all at C, and of each key at most one           (C2 to C5, X5)
                      what it read has not changed between its S and C                                         (C2, C5)
                      is not sent anew to a changed range; at its S it takes a verdict if an answer was lost   (M4, C4)
    a version         is never put under another attempt's intent                                             (C2, C2a)
    an abort          is for ever: no version comes of it                                                          (F3)
    what is closed    gets no intent any more, and what is safe holds none                                     (F4, F5)

Does not own what clients see (workloads/). Read next: txn/replies.py.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, cast

from argosy.testing.linear import Violation
from argosy.testing.rows import Row
from node.machine import Request
from node.messages import Done
from node.passing import PassOn
from ranges.keys import INTENT_TAIL, VERSION_TAIL, unhead, version_commit
from ranges.messages import Intent
from ranges.mvcc import VALUE, WRITER, intent_from
from txn.closing import Close, RaiseSafe
from txn.commands import Prewrite, Write
from txn.messages import Commit
from txn.nearby import Nearby
from txn.puts import Put
from txn.queries import Read, Scan
from txn.replies import Barred, BarRefused, Committed, Conflict, FateIs, IsAborted, Prewritten, Rows, Values, VerdictIs

Told = tuple[Any, Any]  # what was asked, what was answered
Versions = dict[bytes, dict[int, bytes]]  # key -> timestamp -> row


class Timeline:
    """Remembers versions, and what was said of them.

    1. `note_rows` is told of each entry's rows, by whoever applies them; the first one counts.
    2. `_made` has, for each index that somebody has applied up to, how many rows were made by then: all make the same.
    """

    def __init__(self) -> None:
        self._applied: dict[int, int] = {}  # group -> index up to which its rows are known
        self._made: dict[int, dict[int, int]] = defaultdict(dict)  # group -> index -> rows
        self._rows: list[Row] = []  # all that were made
        self._written: dict[bytes, tuple[bytes, ...]] = {}  # attempt -> W, of those over several ranges
        self.closed = 0  # of every range: up to there one has been told that it is safe
        self._closed: dict[int, int] = {}  # group -> up to when it is closed
        self._closing: dict[int, int] = {}  # the same as of the entries that it is about to be told of
        self._standing: dict[bytes, Intent] = {}  # by key
        self._barred: set[tuple[bytes, bytes]] = set()  # (key, attempt)
        self._barring: dict[int, list[tuple[bytes, bytes]]] = {}  # group -> the same, of the entries not told of yet
        self._fates: dict[bytes, int] = {}  # attempt -> its C, 0: aborted
        self._prewritten: set[tuple[bytes, bytes]] = set()  # (key, attempt)
        self._repeated: set[bytes] = set()  # attempts that were told so twice of a key
        self._at_start: set[bytes] = set()  # attempts that took no verdict, though they read more than they wrote
        self._spans: dict[bytes, int] = {}  # attempt -> the span version of its Write; 0 over several ranges
        self._reads: list[Told] = []
        self._commits: list[Told] = []

    def watch(self, host: Any) -> None:
        """Listen to a host from its start on: a `WatchedHost` (promises.py)."""
        reply = host.reply

        def heard(request: Request, answer: Any) -> None:
            hear = _HEARD.get(type(answer))
            if hear is not None and type(request.message) is not PassOn:  # it was heard where it comes from
                hear(self, request, answer)
            reply(request, answer)

        host.reply = heard

    def note_rows(self, group: int, index: int, rows: Sequence[Row], after: int = 0) -> None:
        """A range has applied its entries behind `after`, up to `index`, and made these rows: known ones come first."""
        made, known = self._made[group], self._applied.get(group, 0)
        before = made[after] if after > 1 else 0
        made[index] = before + len(rows)
        if not group or index <= known:
            return
        self._applied[group] = index
        if 0 < after < known:
            rows = rows[made[known] - before :]
        self._rows += rows
        for head, tail, value in rows:
            if tail == INTENT_TAIL:
                self._note_intent(group, unhead(head), value)
            elif self._standing and value is not None and tail[:1] == VERSION_TAIL:
                self._note_version(unhead(head), value[WRITER])
        if group in self._closing:
            self._closed[group] = self._closing.pop(group)
        if group in self._barring:
            self._barred.update(self._barring.pop(group))

    def _note_version(self, key: bytes, name: bytes) -> None:
        intent = self._standing.get(key)
        if intent is not None and intent.id != name:
            raise Violation(f"the attempt {name.hex()} writes {key!r} under the intent of {intent.id.hex()}")

    def _note_intent(self, group: int, key: bytes, row: bytes | None) -> None:
        if row is None:
            self._standing.pop(key, None)
            return
        intent = intent_from(key, row)
        self._standing[key] = intent
        if intent.keys:
            self._written[intent.id] = intent.keys
        if (key, intent.id) in self._barred:
            raise Violation(f"the attempt {intent.id.hex()} is barred from {key!r}, and puts an intent there")
        if max(self.closed, self._closed.get(group, 0)) >= intent.S:
            raise Violation(f"group {group} is closed, and takes an intent of {intent.S} on {key!r}")

    # -- what is said ------------------------------------------------------------------------------------------------

    def _on_done(self, request: Request, _: Any) -> None:
        asked = request.message
        if type(asked) is Close:
            self._closing[request.group] = max(asked.until, self._closed.get(request.group, 0))
        elif type(asked) is RaiseSafe:
            self.closed = max(asked.until, self.closed)
            left = [key for key, intent in self._standing.items() if asked.until >= intent.S]
            if left:
                raise Violation(f"all up to {asked.until} is called safe, but an intent of then stands on {left[0]!r}")

    def _on_found(self, request: Request, answer: Any) -> None:
        asked = request.message
        self._reads.append((asked.query if type(asked) is Nearby else asked, answer))

    def _on_prewritten(self, request: Request, _: Any) -> None:
        asked = cast(Prewrite, request.message)
        for key, *_ in asked.writes:
            if (key, asked.id) in self._prewritten:
                self._repeated.add(asked.id)
            self._prewritten.add((key, asked.id))

    def _on_committed(self, request: Request, answer: Any) -> None:
        asked: Any = request.message
        if type(asked) is not Put and self._spans.setdefault(asked.id, request.span) != request.span:
            raise Violation(f"the attempt {asked.id.hex()} is committed, and sent again after its range has changed")
        implicit = type(asked) is Commit and asked.id not in self._fates
        if implicit and not asked.parts and not dict(asked.writes).keys() >= set(asked.reads):
            self._at_start.add(asked.id)
        self._commits.append((asked, answer))
        self._decide(asked.id, answer.commit)

    def _on_fate(self, request: Request, answer: Any) -> None:
        asked: Any = request.message
        if answer.commit is not None:
            self._decide(asked.id, answer.commit)

    def _on_refused(self, request: Request, answer: Any) -> None:
        asked: Any = request.message
        if answer.commit:
            self._decide(asked.id, answer.commit)

    def _on_barred(self, request: Request, _: Any) -> None:
        asked: Any = request.message
        self._decide(asked.id, 0)
        self._barring.setdefault(request.group, []).append((asked.key, asked.id))

    def _on_aborted(self, request: Request, _: Any) -> None:
        asked: Any = request.message
        self._decide(asked.id, 0)

    def _decide(self, name: bytes, commit: int) -> None:
        first = self._fates.setdefault(name, commit)
        if first != commit:
            raise Violation(f"the attempt {name.hex()} {_fate(first)}, and later {_fate(commit)}")

    # -- what must be so ---------------------------------------------------------------------------------------------

    def check(self) -> None:
        """Once every intent is settled: all that was said is so."""
        versions: Versions = {}
        for head, tail, value in self._rows:
            if tail[:1] == VERSION_TAIL and value is not None:
                versions.setdefault(unhead(head), {})[version_commit(tail)] = value
        past = _Past(versions)
        for asked, answer in self._reads:
            if type(asked) is Read:
                past.check_values(zip(asked.keys, answer.values, strict=True), answer.at)
            elif type(asked) is Scan:
                first, last = asked.start, asked.end
                if answer.more is not None:
                    first, last = (answer.more, last) if asked.reverse else (first, answer.more)
                found = dict(answer.rows)
                past.check_values(((key, found.get(key)) for key in past.within(first, last)), answer.at)
        self._check_attempts(versions)
        if unsure := self._repeated & self._at_start:
            raise Violation(f"the attempt {min(unsure).hex()} has missed an answer, and is committed without a verdict")
        for asked, answer in self._commits:
            if type(asked) in (Write, Commit) and answer.commit > asked.S:
                past.check_unchanged(asked, answer.commit)

    def _check_attempts(self, versions: Versions) -> None:
        """All of an attempt's writes stand at one time, or none."""
        made: dict[bytes, dict[bytes, int]] = {}  # attempt -> key -> when
        for key, rows in versions.items():
            for commit, row in rows.items():
                name = row[WRITER]
                fate = self._fates.setdefault(name, commit)
                if fate != commit:
                    raise Violation(f"the attempt {name.hex()} {_fate(fate)}, and wrote {key!r} at {commit}")
                made.setdefault(name, {})[key] = commit
        whole = dict(self._written)
        for asked, _ in self._commits:
            whole[asked.id] = (asked.key,) if type(asked) is Put else tuple(key for key, _ in asked.writes)
        for name, keys in whole.items():
            fate = self._fates.get(name, 0)
            missing = set(keys) - made.get(name, {}).keys()
            if fate and missing:
                raise Violation(f"the attempt {name.hex()} {_fate(fate)}, but never wrote {min(missing)!r}")


class _Past:
    """All versions, in order."""

    def __init__(self, versions: Versions) -> None:
        self._keys = sorted(versions)
        self._versions = versions
        self._times = {key: sorted(found) for key, found in versions.items()}

    def within(self, first: bytes, last: bytes) -> list[bytes]:
        """The keys in [first, last) that ever had a version."""
        return self._keys[bisect_left(self._keys, first) : bisect_left(self._keys, last)]

    def check_values(self, found: Iterable[tuple[bytes, bytes | None]], at: int) -> None:
        """A transaction that read at its S may have written at just that time, later: both sides of it are right."""
        for key, value in found:
            if value != self._value(key, at) and value != self._value(key, at + 1):
                raise Violation(f"a read of {key!r} at {at} found {value!r}, but there stands {self._value(key, at)!r}")

    def _value(self, key: bytes, below: int) -> bytes | None:
        times = self._times.get(key, [])
        place = bisect_left(times, below)
        row = self._versions[key][times[place - 1]] if place else b"\x01"
        return None if row[0] else row[VALUE]

    def check_unchanged(self, asked: Write | Commit, commit: int) -> None:
        """Nobody else has written what an attempt read, after its S and up to its C."""
        for key in self._read(asked):
            times = self._times.get(key, [])
            for at in times[bisect_left(times, asked.S + 1) : bisect_left(times, commit + 1)]:
                if self._versions[key][at][WRITER] != asked.id:
                    raise Violation(
                        f"the attempt {asked.id.hex()} read {key!r} at {asked.S} and is committed at {commit}, "
                        f"but somebody else wrote that key at {at}"
                    )

    def _read(self, asked: Write | Commit) -> Iterator[bytes]:
        yield from asked.reads
        for first, last in asked.spans:
            yield from self.within(first, last)


def _fate(commit: int) -> str:
    return f"is committed at {commit}" if commit else "is aborted"


_HEARD: dict[type, Callable[[Timeline, Request, Any], None]] = {
    Done: Timeline._on_done,
    Values: Timeline._on_found,
    Rows: Timeline._on_found,
    Prewritten: Timeline._on_prewritten,
    Committed: Timeline._on_committed,
    VerdictIs: Timeline._on_fate,
    FateIs: Timeline._on_fate,
    BarRefused: Timeline._on_refused,
    Barred: Timeline._on_barred,
    Conflict: Timeline._on_aborted,
    IsAborted: Timeline._on_aborted,
}
