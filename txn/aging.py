"""What is old enough to be collected: which tick was the newest at which time of day.

Owns the samples of that, a row of the system's own space, and when they are looked at: as soon as a node leads group 0,
and then now and then. So also a database that is only ever open for moments gives back what it has kept for long
enough. Does not own the collecting (txn/collection.py). Read next: txn/collection.py.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from node.codec import decode_plain, encode_plain
from node.flow import Behind, Flow, Sleep
from ranges.keys import SQL, SYSTEM
from ranges.router import Router
from txn.collection import BEGINNING, Collection, Place
from txn.config import Retention
from txn.database import Database
from txn.dropped import DroppedRows
from txn.errors import ArgosyError

SAMPLES = b"samples"  # their key
SAMPLES_KEPT = 12  # about; the row is written with each, and what it was before is kept as long as all else
KEEP_SECONDS = 0.25  # how often the place of a collection is written down


class Sample(NamedTuple):
    """The time of day, in seconds, at which a tick had been handed out.

    Where a collection up to it has begun, also in which cluster, and its place: these are written down only then.
    """

    time: float
    tick: int
    cluster: bytes | None = None
    step: int = BEGINNING[0]
    key: bytes = BEGINNING[1]


@dataclass(slots=True)
class _Look:
    """The samples as they are written down, those that are old enough and those that are not, and when the place of the
    collection is to be written down next."""

    kept: list[Sample]
    old: list[Sample]
    young: list[Sample]
    due: float


class Aging:
    """Collects for a `Retention`, by a calendar: seconds since some moment that all nodes share, roughly.

    1. A sample's time was read after its tick had come: whoever got a smaller one had it by then (F5).
    2. A sample goes only when all at or below its tick is collected, or a newer one is old enough.
    3. One whose collection has begun comes first, and has its place with it: so a large database comes to the end, too,
       though it is open for a second at a time. After a recovery ranges may know less: in that cluster it begins anew.

    Nothing rests on the calendar but how long old versions are kept: where it is wrong, F5 aborts who reads them.
    """

    def __init__(
        self,
        router: Router,
        collection: Collection,
        retention: Retention,
        calendar: Callable[[], float],
        cluster: bytes = b"",
    ) -> None:
        self._router = router
        self._collection = collection
        self._retention = retention
        self._calendar = calendar
        self._cluster = cluster
        self._rows = Database(router, SYSTEM)
        self._dropped = DroppedRows(self._rows.within(SQL))

    def run(self, here: Callable[[], bool]) -> Flow[None]:
        """Collect from now on, while `here()` says that this node is the one to do it."""
        while here():
            with suppress(ArgosyError):  # nobody answers for the samples now
                yield from self._look()
            yield Sleep(self._retention.every_seconds)

    def _look(self) -> Flow[None]:
        """Collect up to the newest sample that is old enough; take a further one if the last is not of just now."""
        kept = yield from self._rows.get(SAMPLES)
        samples = [] if kept is None else [Sample(*row) for row in decode_plain(kept)]
        now, seconds = self._calendar(), self._retention.seconds
        old = [each for each in samples if each.time + seconds <= now]
        old = [each for each in old if each.cluster == self._cluster] or [Sample(*each[:2]) for each in old[-1:]]
        young = [each for each in samples if now < each.time + seconds <= now + seconds]  # no others: it was set back
        look = _Look(samples, old, young, self._router.now() + KEEP_SECONDS)
        if old and (yield from self._collection.collect(old[0].tick, old[0][3:], partial(self._keep, look))):
            look.old = []
            yield Behind(self._dropped.resume())
        if not young or young[-1].time + seconds / SAMPLES_KEPT <= now:
            tick = yield from self._router.ticks()
            young += [] if tick is None else [Sample(self._calendar(), tick)]
        if look.old + young != look.kept:
            yield from self._write(look.old + young)

    def _keep(self, look: _Look, place: Place) -> Flow[None]:
        """The collection has come to this place: write it down, if that was not done just now."""
        if self._router.now() >= look.due:
            look.old = [Sample(*look.old[0][:2], self._cluster, *place)]
            with suppress(ArgosyError):  # the collection goes on: what was written before holds as well
                yield from self._write(look.old + look.young)
                look.kept = look.old + look.young
            look.due = self._router.now() + KEEP_SECONDS

    def _write(self, samples: list[Sample]) -> Flow[int]:
        rows = [each[: 2 if each.cluster is None else 5] for each in samples]
        return self._rows.put(SAMPLES, encode_plain(tuple(rows)))
