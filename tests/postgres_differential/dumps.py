"""A round trip through pg_dump: from PostgreSQL to Argosy, and back.

Run `python -m tests.postgres_differential.dumps` with the programs of PostgreSQL 17 or later on the PATH.
"""

import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path

import psycopg
from psycopg.conninfo import make_conninfo

from tests.compat import table_features
from tests.postgres_differential.__main__ import start_postgres
from tests.sharding.nodes import sharded_server


def transfer(source: str, target: str) -> None:
    script = subprocess.check_output(["pg_dump", "--no-owner", source])
    subprocess.check_output(["psql", "--no-psqlrc", "--set=ON_ERROR_STOP=1", target], input=script)
    with psycopg.connect(target, autocommit=True) as connection:
        table_features.verify(lambda text: connection.execute(text).fetchall())


def main() -> None:
    with ExitStack() as cleanup:
        postgres = start_postgres(cleanup, {"fsync": "off"}).url
        node = cleanup.enter_context(sharded_server(Path(cleanup.enter_context(tempfile.TemporaryDirectory()))))
        argosy = f"postgresql://argosy@127.0.0.1:{node.port}/argosy"
        with psycopg.connect(postgres, autocommit=True) as connection:
            connection.execute(table_features.SCHEMA)
            connection.execute("CREATE DATABASE returned")
        transfer(postgres, argosy)
        transfer(argosy, make_conninfo(postgres, dbname="returned"))
    print("No differences were found.")


if __name__ == "__main__":
    main()
