"""Random transactions on the in-memory cluster, and a checker that their history is strictly serializable.

Each writer writes its own name as the value, so a read identifies the writer. The serial order is by commit_ts, with
readers at their start_ts. The final state is the content of the ranges after all intents are resolved.
"""

from dataclasses import dataclass, field
from typing import Any

from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.keys import USER_SPACE, VERSION_KIND, decode_key, version_commit_ts
from argosy.ranges.routing.router import Router
from argosy.ranges.state.version_rows import (
    VERSION_TXN_ID,
)
from argosy.txn.client.commit.committer import TxnIdGenerator
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable
from tests.txn.support.in_memory_cluster import FaultRates, HistoryView, InMemoryClient, InMemoryCluster

KEYS = tuple(name.encode() for name in "abcdef")
FOREVER = float("inf")


@dataclass(eq=False)
class Operation:
    """One client operation and its outcome. `observed` maps each key read to its writer's name, or to "-"."""

    name: str
    reads: tuple[bytes, ...] = ()
    spans: tuple[tuple[bytes, bytes], ...] = ()
    writes: tuple[bytes, ...] = ()
    deletes: bool = False
    autocommit: bool = False
    begin: float = 0.0
    end: float = FOREVER
    read_end: float | None = None
    outcome: str = "nothing"
    start_ts: int = 0
    commit_ts: int = 0
    observed: dict[bytes, str] = field(default_factory=dict)
    snapshot_changed: bool = False
    txn_id_prefix: bytes = b""

    def observe(self, key: bytes, value: bytes | None) -> None:
        name = "-" if value is None else value.decode()
        self.snapshot_changed |= self.observed.setdefault(key, name) != name

    def run(self, cluster: InMemoryCluster, database: KvDatabase) -> Coro[None]:
        """Execute the operation and record its outcome."""
        self.begin = cluster.now
        try:
            yield from (
                self.run_autocommit(cluster, database) if self.autocommit else self.run_transaction(cluster, database)
            )
            self.outcome = "committed"
        except Aborted:
            self.outcome = "aborted"
        except OutcomeUnknown:
            self.outcome = "unknown"
        except Unavailable:
            self.outcome = "unavailable"
        self.end = cluster.now

    def run_autocommit(self, cluster: InMemoryCluster, database: KvDatabase) -> Coro[None]:
        if self.reads:
            value = yield from database.get(self.reads[0])
            self.start_ts = database.router.latest_ts or next(
                point
                for at, keys, values, point in cluster.untimed_gets
                if at >= self.begin and (keys, values) == ((USER_SPACE + self.reads[0],), (value,))
            )
            self.observe(self.reads[0], value)
            self.read_end = cluster.now
        elif self.deletes:
            self.commit_ts = yield from database.delete(self.writes[0])
        else:
            self.commit_ts = yield from database.put(self.writes[0], self.name.encode())

    def run_transaction(self, cluster: InMemoryCluster, database: KvDatabase) -> Coro[None]:
        transaction = database.begin()
        for _ in range(2):
            for key in self.reads:
                self.observe(key, (yield from transaction.get(key)))
            for start, end in self.spans:
                rows = dict((yield from transaction.scan(start, end)))
                for key in KEYS:
                    if start <= key < end:
                        self.observe(key, rows.get(key))
            self.start_ts = transaction.start_ts
            if cluster.rng.random() < 0.5:
                break
        self.read_end = cluster.now
        for key in self.writes:
            if self.deletes:
                transaction.delete(key)
            else:
                transaction.put(key, self.name.encode())
        self.commit_ts = yield from transaction.commit()


def random_operation(cluster: InMemoryCluster, name: str, focus: str = "") -> Operation:
    """Return a random write skew, read-modify-write, phantom, blind write, snapshot read or autocommit operation.

    A `focus` restricts the choice to a few kinds.
    """
    rng = cluster.rng
    kind = rng.randrange(10)
    if focus == "autocommit" and rng.random() < 0.85:
        kind = 9
    elif focus == "resolution":
        kind = rng.choice((1, 5, 5, 6, 8, 8))
    elif focus == "splits":
        kind = rng.choice((1, 3, 5, 5, 9))

    def random_keys(min_count: int, max_count: int) -> tuple[bytes, ...]:
        return tuple(sorted(rng.sample(KEYS[:4], rng.randint(min_count, max_count))))

    deletes = rng.random() < 0.15
    match kind:
        case 0:
            keys = random_keys(1, 1)
            return Operation(name, reads=keys, writes=keys, deletes=deletes)
        case 1 | 2:
            read, write = rng.sample(KEYS[:4], 2)
            return Operation(name, reads=(read,), writes=(write,), deletes=deletes)
        case 3:
            keys = random_keys(2, 3)
            return Operation(name, reads=keys, writes=(rng.choice(keys),), deletes=deletes)
        case 4:
            return Operation(name, reads=random_keys(1, 2), spans=((b"a", b"e"),))
        case 5:
            return Operation(name, writes=random_keys(1, 4), deletes=deletes)
        case 6:
            keys = random_keys(2, 3)
            return Operation(name, reads=keys, writes=keys)
        case 7:
            return Operation(name, spans=((b"a", b"c"),), writes=random_keys(1, 2), deletes=deletes)
        case 8:
            read = rng.choice(KEYS[:4])
            return Operation(name, reads=(read,), writes=tuple(key for key in KEYS[:4] if key != read))
        case _:
            keys = random_keys(1, 1)
            if rng.random() < 0.4:
                return Operation(name, reads=keys, autocommit=True)
            return Operation(name, writes=keys, deletes=deletes, autocommit=True)


def random_faults(cluster: InMemoryCluster, focus: str = "") -> FaultRates:
    """Return random fault rates, so that every schedule has its own (swarm testing)."""
    pick = cluster.rng.choice
    return FaultRates(
        lost=pick((0.1, 0.2) if focus else (0.0, 0.02, 0.1, 0.2)),
        late=pick((0.1, 0.3) if focus else (0.0, 0.02, 0.1, 0.2)),
        elections=pick((0.0, 0.5, 2.0, 8.0)),
        crashes=pick((1.0, 8.0) if focus == "resolution" else (0.0, 0.2, 1.0)),
        splits=pick((2.0, 8.0) if focus == "splits" else (0.0, 0.5, 2.0)),
        collections=pick((0.0, 0.0, 0.5, 2.0)),
        latency=pick((0.001, 0.01, 0.05)),
    )


LAYOUTS = ((), (b"\x10c",), (b"\x10b", b"\x10d"), (b"\x10b", b"\x10c", b"\x10d"))


def run_schedule(seed: int, focus: str = "", operations: int = 8) -> tuple[InMemoryCluster, list[Operation]]:
    """Run one schedule with faults, and then without until all operations have ended and all intents are resolved."""
    cluster = InMemoryCluster(seed)
    liveness_timeout = cluster.rng.choice((0.02, 0.3, 3.0))
    cluster = InMemoryCluster(seed, cluster.rng.choice(LAYOUTS), liveness_timeout=liveness_timeout)
    cluster.faults = random_faults(cluster, focus)
    cluster.schedule_faults()
    clients = [cluster.add_client() for _ in range(3)]
    scheduled = [random_operation(cluster, f"T{number}", focus) for number in range(operations)]
    spread = cluster.rng.choice((0.05, 0.5, 3.0))
    for each in scheduled:
        start_operation(cluster, cluster.rng.choice(clients), each, cluster.rng.uniform(0.0, spread))
    if cluster.rng.random() < 0.3:
        victim = cluster.rng.choice(clients)
        cluster.after(cluster.rng.uniform(0.0, spread), lambda: setattr(victim, "dead", True))
    cluster.run(cluster.rng.choice((2.0, 6.0)))
    cluster.stop_faults()
    cluster.run(40.0)
    reader = cluster.add_client()
    cluster.run_until_done(KvDatabase(reader.client.router).scan(), reader)
    cluster.run(30.0)
    return cluster, scheduled


def start_operation(cluster: InMemoryCluster, client: InMemoryClient, operation: Operation, delay: float) -> None:
    shared = client.client.router
    # A separate router, so that `latest_ts` reflects only this operation's replies.
    router = Router(shared.range_cache, shared.rng, shared.now)
    database = KvDatabase(router, timeout=4.0)
    txn_ids = TxnIdGenerator(cluster.rng.random)
    database._txn_ids = database._committer.txn_ids = database._writer._txn_ids = txn_ids
    operation.txn_id_prefix = txn_ids.next()[:10]

    def run() -> Coro[None]:
        yield Sleep(delay)
        yield from operation.run(cluster, database)

    client.client.start_task(run())


# -- Checker ---------------------------------------------------------------------------------------------------------


def all_versions(view: HistoryView) -> list[tuple[bytes, int, bytes, bool]]:
    """Return (key, commit_ts, txn_id, deleted) for every version ever written, in arbitrary order."""
    rows = []
    for (prefix, suffix), row in view.all_versions.items():
        if suffix[0] == VERSION_KIND:
            rows.append((decode_key(prefix)[1:], version_commit_ts(suffix), row[VERSION_TXN_ID], bool(row[0])))
    return rows


def find_violations(cluster: InMemoryCluster, operations: list[Operation]) -> list[str]:
    """Return descriptions of the history's violations, or an empty list."""
    errors: list[str] = []
    rows = all_versions(cluster.view)
    included: list[tuple[int, int, float, float, Operation]] = []
    if any(suffix == b"\x01" for _, suffix in cluster.view.values):
        errors.append("an intent was never resolved")
    for each in operations:
        own_versions = [(key, commit_ts) for key, commit_ts, txn_id, _ in rows if txn_id[:10] == each.txn_id_prefix]
        keys, commits = {key for key, _ in own_versions}, {commit_ts for _, commit_ts in own_versions}
        if keys and keys != set(each.writes):
            errors.append(f"{each.name} is partially visible: {keys} of {each.writes}")
        if len(commits) > 1:
            errors.append(f"{each.name} has several commit timestamps: {commits}")
        if each.outcome in ("aborted", "unavailable") and keys:
            errors.append(f"{each.name} was reported as {each.outcome} but is visible")
        if each.outcome == "committed" and each.writes and commits != {each.commit_ts}:
            errors.append(f"{each.name} was reported as committed at {each.commit_ts} but has versions at {commits}")
        if each.snapshot_changed:
            errors.append(f"{each.name} had a non-repeatable read")
        if keys:
            end = each.end if each.outcome == "committed" else FOREVER
            included.append((max(commits), 1, each.begin, end, each))
        elif each.read_end is not None and each.observed:
            included.append((each.start_ts, 0, each.begin, each.read_end, each))
    return errors or check_serial_order(included, rows)


def check_serial_order(included: list[tuple[int, int, float, float, Operation]], rows: list[Any]) -> list[str]:
    """Check that the order by commit_ts agrees with real time, with all reads and with the final state."""
    included.sort(key=lambda row: row[:3])
    state: dict[bytes, str] = {}
    for index, (_, kind, begin, _, each) in enumerate(included):
        for _, _, _, end, later in included[index + 1 :]:
            if end < begin:
                return [f"{later.name} ended before {each.name} began, but is serialized after it"]
        for key, name in each.observed.items():
            if state.get(key, "-") != name:
                return [f"{each.name} read {key!r}={name}, but the value was {state.get(key, '-')}"]
        if kind:
            state.update(dict.fromkeys(each.writes, "-" if each.deletes else each.name))
    newest = {key: (commit_ts, txn_id, deleted) for key, commit_ts, txn_id, deleted in sorted(rows)}
    names = {each.txn_id_prefix: each.name for *_, each in included}
    for key, (_, txn_id, deleted) in newest.items():
        if state.get(key, "-") != ("-" if deleted else names[txn_id[:10]]):
            return [f"{key!r} was last written by {names[txn_id[:10]]}, but should hold {state.get(key)}"]
    return []
