"""The databases on which the workloads run."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cached_property, partial
from itertools import count
from pathlib import Path

import argosy
from argosy.bench.scenarios.tpch.data import SCHEMA, Generator
from argosy.gateway.base.log import node_log
from argosy.node.base.coroutine import Sleep
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.session.session import SqlEngine
from argosy.sql.storage.login_settings import LoginSettings
from tests.perf.cost.meter import OPERATION_SECONDS_MAX, CostMeter
from tests.perf.cost.operations import ROWS, Operations
from tests.perf.cost.sql_client import SqlClient
from tests.postgres_differential.histories.subjects import memory_folder
from tests.shortcuts.entries.optimizer import INDEXES
from tests.sql.support.postgres_client import PostgresClient
from tests.sql.support.sync_session import SyncSession

Step = Callable[[], object]
STORED_KEYS = 20_000
TPCH_SCALE = 0.001
POLL_SECONDS = 0.005


def run_in_client(meter: CostMeter, coroutine):
    """Run a coroutine in a simulated client, and return its result."""
    results = []
    meter._client.spawn(coroutine, results.append)
    assert meter._world.run(OPERATION_SECONDS_MAX, lambda: bool(results)), "the simulated node must answer"
    return results[0]


class Lab:
    """An embedded node with a session of each dialect, and a simulated node, whose client has round trips."""

    def __init__(self, db, folder: Path, log) -> None:
        self.db = db
        self.folder = folder
        self.log = log
        self.state = db.runner.loop._store.state
        self.run = SyncSession(SqlEngine(db.router), db.runner.run)
        self.pg = PostgresClient(PostgresEngine(db.router), db.runner.run, LoginSettings(postgres_defaults=True))
        self.meter = CostMeter()
        self.run_remotely = partial(run_in_client, self.meter)
        self.remote = PostgresClient(PostgresEngine(self.meter.database.router), self.run_remotely, LoginSettings(True))
        self.numbers = count(ROWS + 1)
        self.steps: dict[str, Step] = {}

    def forget_plans(self) -> None:
        """Make a switch in the planner take effect."""
        for session in (self.run, self.pg, self.remote):
            session.engine.schemas.forget()
        if "_operations" in vars(self):
            self._operations._sql._backend._session._engine.schemas.forget()

    def in_node(self, function: Callable):
        """Call a function while the embedded node does nothing else."""

        def call():
            yield from ()
            return function()

        return self.db.runner.run(call())

    def flush(self) -> None:
        """Move the rows of the embedded node from its memtables to the disk."""

        def wait():
            self.state.flush()
            while len(self.state._memtables) > 1:
                yield Sleep(POLL_SECONDS)

        self.db.runner.run(wait())

    def store(self, prefix: bytes, number: int, value_bytes: int = 100) -> list[bytes]:
        """Put new keys on the disk, and return them."""
        keys = [b"%s%06d" % (prefix, each) for each in range(number)]
        self.db.batch((key, bytes(value_bytes)) for key in keys)
        self.flush()
        return keys

    @cached_property
    def stored(self) -> list[bytes]:
        """Keys on the disk that no workload changes."""
        return self.store(b"stored/", STORED_KEYS)

    @cached_property
    def _operations(self) -> Operations:
        operations = Operations(self.meter.database, SqlClient(self.meter.database, self.log))
        self.meter.run(operations.load())
        return operations

    def run_operation(self, name: str) -> None:
        """Run an operation of `python -m tests.perf cost` a few times."""
        for number in range(1, 2 if name == "new-order" else 6):
            self.run_remotely(self._operations.by_name[name](next(self.numbers) if name == "orm-insert" else number))

    @cached_property
    def tpch(self) -> PostgresClient:
        """The session `pg`, once TPC-H's tables exist."""
        for name, rows in Generator(TPCH_SCALE, seed=1).tables().items():
            self.run(f"CREATE TABLE {name} ({SCHEMA[name]})")
            self.run.execute_many(f"INSERT INTO {name} VALUES ({', '.join('?' * len(rows[0]))})", rows)
        for text in (*INDEXES, *(f"ANALYZE {name}" for name in SCHEMA)):
            self.pg(text)
        self.flush()
        return self.pg

    def query_tpch(self, text: str) -> int:
        """Run a query, and return the number of its rows. Their order and rounding can depend on the plan."""
        return len(self.tpch(text))


@contextmanager
def open_lab() -> Iterator[Lab]:
    with memory_folder() as folder, argosy.open(Path(folder, "data")) as db, node_log(as_json=False) as log:
        yield Lab(db, Path(folder), log)
