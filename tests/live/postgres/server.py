"""A node process with `--pg-listen`, for the tests of real PostgreSQL clients."""

from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg

from argosy.bench.harness.launcher import ARGOSY, Launcher, LoggedProcess


@dataclass
class PostgresServer:
    """A running node. `address` is that of its own protocol, and `port` that of PostgreSQL's."""

    process: LoggedProcess
    log: Path
    address: str
    port: int

    def url(self, scheme="postgresql"):
        return f"{scheme}://argosy@127.0.0.1:{self.port}/argosy"

    def connect(self, autocommit=True, **options):
        return psycopg.connect(self.url(), autocommit=autocommit, **options)


@contextmanager
def running_server(directory, *options, **process_options):
    command = [*ARGOSY, "start", "--log-json", f"--data={directory / 'data'}"]
    command += ["--listen=127.0.0.1:0", "--pg-listen=127.0.0.1:0", *options]
    with Launcher() as launcher:
        launcher.logs = directory
        (directory / "node.log").unlink(missing_ok=True)
        process = launcher.launch("node", *command, **process_options)
        process.expect("the gateway is running")
        address = process.expect_events("serving")[0]["address"]
        port = process.expect(r'"pg": ".*?:(\d+)"')[0]
        yield PostgresServer(process, process.log, address, int(port))
        process.stop()
