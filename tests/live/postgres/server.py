"""A node process with `--pg-listen`, for the tests of real PostgreSQL clients."""

import re
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg

from argosy.bench.harness.cluster import START_SECONDS_MAX, wait_for


@dataclass
class PostgresServer:
    """A running node. `address` is that of its own protocol, and `port` that of PostgreSQL's."""

    process: subprocess.Popen
    log: Path
    address: str
    port: int

    def url(self, scheme="postgresql"):
        return f"{scheme}://argosy@127.0.0.1:{self.port}/argosy"

    def connect(self, autocommit=True, **options):
        return psycopg.connect(self.url(), autocommit=autocommit, **options)


@contextmanager
def running_server(directory, *options, **process_options):
    log = directory / "node.log"
    command = [sys.executable, "-m", "argosy", "start", "--log-json", f"--data={directory / 'data'}"]
    with log.open("wb") as output:
        process = subprocess.Popen(
            [*command, "--listen=127.0.0.1:0", "--pg-listen=127.0.0.1:0", *options],
            stdout=output,
            stderr=output,
            **process_options,
        )

    def started():
        text = log.read_text()
        assert process.poll() is None, text
        return "the gateway is running" in text and '"serving"' in text and text

    try:
        text = wait_for("the gateway", started)
        address, port = re.search(r'"address": "(.*?)"', text)[1], re.search(r'"pg": ".*?:(\d+)"', text)[1]
        yield PostgresServer(process, log, address, int(port))
    finally:
        process.terminate()
        try:
            process.wait(START_SECONDS_MAX)
        finally:
            process.kill()
