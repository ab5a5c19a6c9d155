"""The checklist for production in docs/guide/cluster.md, as certificates, options, users and settings."""

import secrets
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

import psycopg
from click.testing import CliRunner
from psycopg.conninfo import make_conninfo

from argosy.bench.harness.processes import free_ports
from argosy.cli import main

# The first words of each item in the manual, with what the tests do about it.
ITEMS = {
    "Run three or five nodes": "Each node has a host label of its own.",
    "Use `--cores`": "The nodes share a small machine, so each has one store.",
    "Use TLS": "Each node and user has a certificate, and `secure` turns on access control.",
    "Run each node under a service manager": "The test restarts the nodes, with the same options.",
    "Give each node a memory budget": "Each node has MEMORY.",
    "Keep the clocks roughly right": "The nodes share a clock.",
    "**Never pause a node's virtual machine": "The nodes are processes, whose clock runs on while they are paused.",
    "Give every node `--http`": "A `Monitor` scrapes all nodes. It does not evaluate the alert rules.",
    "Set `log_min_duration_statement`": "`secure` applies DATABASE_SETTINGS.",
    "Schedule backups": "The nodes share a directory, from which `test-upgrade` restores.",
    "Leave enough disk space": "The data is small.",
    "Check that `argosy status`": "A run waits for a healthy cluster, and `test-upgrade` is the rehearsal.",
}
OMITTED_OPTIONS = {"--cores"}
DATABASE_SETTINGS = {"log_min_duration_statement": "250ms", "idle_in_transaction_session_timeout": "10min"}
MEMORY = "2G"
ADMIN = "root"
APPLICATION = "shop"
ROLES = {ADMIN: "admin", APPLICATION: "write"}


class Addresses(NamedTuple):
    """The HOST:PORT of each port of a node."""

    listen: str
    http: str
    postgres: str
    etcd: str


def run_in_process(*arguments: object, stdin: str = "") -> None:
    """Run a command of this source tree without the cost of a new process."""
    result = CliRunner().invoke(main, [str(each) for each in arguments], input=stdin, catch_exceptions=False)
    assert result.exit_code == 0, f"argosy {arguments} failed: {result.output}"


class Checklist:
    """The configuration of a cluster whose slot k is on `hosts[k - 1]`. Its files are in `folder`.

    With `backup_seconds=None`, no schedule of backups holds back garbage collection.
    """

    def __init__(
        self, folder: Path, hosts: Sequence[str], retention_seconds: int = 3600, backup_seconds: int | None = 10
    ) -> None:
        self.authority = folder / "authority"
        self.backups = folder / "scheduled-backups"
        self.password = secrets.token_hex(16)
        self.addresses: dict[int, Addresses] = {}
        self._folder = folder
        self._retention_seconds = retention_seconds
        self._backup_seconds = backup_seconds
        ports = free_ports(len(hosts) * len(Addresses._fields))
        run_in_process("cert", "ca", self.authority)
        for slot, host in enumerate(hosts, 1):
            self.addresses[slot] = Addresses(*(f"{host}:{ports.pop()}" for _ in Addresses._fields))
            run_in_process("cert", "node", self.tls_dir(f"node{slot}"), "--authority", self.authority, "--host", host)
        for user in ROLES:
            run_in_process("cert", "client", self.tls_dir(user), "--authority", self.authority, "--user", user)

    def tls_dir(self, name: str) -> str:
        return str(self._folder / f"{name}-tls")

    def node_options(self, slot: int, join: Sequence[str]) -> list[str]:
        """Return the options of `argosy start`, except for `--data`. Without `join`, a new node creates a cluster."""
        addresses = self.addresses[slot]
        options = [
            f"--listen={addresses.listen}",
            f"--http={addresses.http}",
            f"--pg-listen={addresses.postgres}",
            f"--etcd-listen={addresses.etcd}",
            f"--tls-dir={self.tls_dir(f'node{slot}')}",
            f"--label=host=machine{slot}",
            f"--memory={MEMORY}",
            f"--retention-seconds={self._retention_seconds}",
            "--postgres-defaults",
            "--log-json",
        ]
        if join:
            options.append(f"--join={','.join(join)}")
        if self._backup_seconds is not None:
            options += [f"--backup-to={self.backups}", f"--backup-every={self._backup_seconds}s"]
        return options

    def conninfo(self, slot: int, user: str) -> str:
        """Return libpq's connection string for a node's PostgreSQL port."""
        host, port = self.addresses[slot].postgres.split(":")
        tls = {"sslmode": "verify-full", "sslrootcert": str(self.authority / "ca.crt")}
        return make_conninfo(host=host, port=port, dbname="argosy", user=user, password=self.password, **tls)

    def secure(self, run: Callable[..., object] = run_in_process) -> None:
        """Give a new, healthy cluster its users, access control and settings. `run` runs a command of `argosy`."""
        target = (f"--connect={self.addresses[1].listen}", f"--tls-dir={self.tls_dir(ADMIN)}")
        for user, role in ROLES.items():
            run("auth", "user", "add", user, "--role", role, "--password-stdin", *target, stdin=self.password)
        run("auth", "enable", *target)
        with psycopg.connect(self.conninfo(1, ADMIN), autocommit=True) as sql:
            for name, value in DATABASE_SETTINGS.items():
                sql.execute(f"ALTER DATABASE argosy SET {name} = '{value}'")
