"""Mappings, queues, locks, counters and TTLs of an embedded database, beside those of diskcache."""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from typing import Any

lazy import diskcache

import argosy
from argosy.bench.scenarios.features.cases import Case, Interface, Trial, missing_module
from argosy.bench.scenarios.features.keys import pairs_of

Records = dict[int, dict[str, object]]
TTL_SECONDS = 600
# diskcache then syncs each commit and keeps every item. It would otherwise put large values into unsynced files.
CACHE_SETTINGS = {"sqlite_synchronous": 2, "eviction_policy": "none", "disk_min_file_size": 1 << 30}


def _open(trial: Trial) -> AbstractContextManager[Any]:
    return argosy.open(trial.directory) if trial.is_argosy else diskcache.Cache(trial.directory, **CACHE_SETTINGS)


def _records(count: int) -> Records:
    return {each: {"id": each, "name": f"user {each}", "tags": ["a", "b"], "score": each / 7} for each in range(count)}


def _set(mapping: Any, records: Records) -> None:
    for key, record in records.items():
        mapping[key] = record


def _update(mapping: Any, records: Records) -> None:
    with mapping.transact() if isinstance(mapping, diskcache.Index) else nullcontext():
        mapping.update(records)


def _set_and_get_large(mapping: Any, records: Records) -> object:
    mapping[0] = list(records.values())
    return mapping[0]


def _mapping(work: Callable[[Any, Records], object], trial: Trial, is_stored: bool = True) -> object:
    records = _records(trial.size)
    mapping_of = (lambda db: db.mapping("m")) if trial.is_argosy else diskcache.Index.fromcache
    if is_stored:
        with _open(trial) as db:
            _update(mapping_of(db), records)
    with _open(trial) as db:
        mapping = mapping_of(db)
        with trial.timed():
            result = work(mapping, records)
        return result, list(mapping.items())


def _take_from_queue(queue: Any) -> object:
    with queue.take() as item:
        return item.value


def _take_from_cache(cache: Any) -> object:
    """Claim an item in one commit and delete it in another, as a queue must if a crash is not to lose the item."""
    with cache.transact():
        _, value = cache.pull()
        cache.set("claimed", value)
    cache.delete("claimed")
    return value


def _queue(trial: Trial, times_take: bool) -> object:
    values = [value for _, value in pairs_of(trial.size)]
    with _open(trial) as db:
        queue = db.queue("q") if trial.is_argosy else db
        put, take = (queue.put, _take_from_queue) if trial.is_argosy else (queue.push, _take_from_cache)
        with nullcontext() if times_take else trial.timed():
            for value in values:
                put(value)
        with trial.timed() if times_take else nullcontext():
            taken = [take(queue) for _ in values]
        return taken, queue.count() if trial.is_argosy else len(queue)


def _pops(trial: Trial) -> object:
    with _open(trial) as db:
        transaction = db.transaction if trial.is_argosy else db.transact
        with transaction() as tx:
            for _, value in pairs_of(trial.size):
                (tx.queue("q").put if trial.is_argosy else db.push)(value)
        with trial.timed(), transaction() as tx:
            return [tx.queue("q").pop().value if trial.is_argosy else db.pull()[1] for _ in range(trial.size)]


def _lock(trial: Trial) -> object:
    with _open(trial) as db:
        lock = db.lock("l") if trial.is_argosy else diskcache.Lock(db, "l", expire=TTL_SECONDS)
        with trial.timed():
            for _ in range(trial.size):
                with lock:
                    pass
        with lock:
            return lock.held if trial.is_argosy else lock.locked()


def _counter(trial: Trial) -> object:
    with _open(trial) as db, trial.timed():
        return list(map(db.add if trial.is_argosy else db.incr, ["counter"] * trial.size))


def _put_with_ttl(trial: Trial) -> object:
    pairs = pairs_of(trial.size)
    with _open(trial) as db:
        put = partial(db.put, ttl=TTL_SECONDS) if trial.is_argosy else partial(db.set, expire=TTL_SECONDS)
        with trial.timed():
            for key, value in pairs:
                put(key, value)
        return [db.get(key) for key, _ in pairs]


CASES = (
    Case("mapping-get", 300, partial(_mapping, lambda mapping, records: [mapping[key] for key in records])),
    Case("mapping-set", 10, partial(_mapping, _set, is_stored=False)),
    Case("mapping-update", 300, partial(_mapping, _update, is_stored=False)),
    Case("mapping-items", 300, partial(_mapping, lambda mapping, _: list(mapping.items()))),
    Case("mapping-popitem", 10, partial(_mapping, lambda mapping, records: [mapping.popitem() for _ in records])),
    Case("mapping-large-value", 1000, partial(_mapping, _set_and_get_large, is_stored=False)),
    Case("queue-put", 10, partial(_queue, times_take=False)),
    Case("queue-take-ack", 10, partial(_queue, times_take=True)),
    Case("queue-pops", 100, _pops),
    Case("lock", 10, _lock),
    Case("counter", 10, _counter),
    Case("put-with-ttl", 10, _put_with_ttl),
)
INTERFACES = (Interface("objects", "diskcache", CASES, partial(missing_module, "diskcache", "bench")),)
