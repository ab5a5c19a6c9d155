"""Single nodes that split ahead of their writes. Each asserts at the end of its block that it was sharded."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from argosy.api.sync import Database
from argosy.bench.harness.admin import ExistingCluster
from argosy.runtime.remote import open_connection
from tests.live.postgres.server import PostgresServer, running_server
from tests.sharding.layout import require_sharded
from tests.sharding.sharder import Sharder
from tests.sharding.writes import shard_writes, sharded_environment


@contextmanager
def sharded(database: Database) -> Iterator[None]:
    database.runner.run(Sharder(database.router).stop_merges())
    with pytest.MonkeyPatch.context() as monkeypatch:
        shard_writes(monkeypatch)
        yield
    require_sharded(database.runner.run(Sharder(database.router).ranges()))


@contextmanager
def sharded_server(folder: Path, *options: str, environment: dict[str, str] | None = None) -> Iterator[PostgresServer]:
    with running_server(folder, *options, env=(environment or {}) | sharded_environment()) as server:
        with open_connection(server.address, None) as (connection, driver):
            driver.run(Sharder(connection.core.router).stop_merges())
        yield server
        require_sharded(ExistingCluster(server.address, None).ranges())
