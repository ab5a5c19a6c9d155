"""The PostgreSQL baseline: a new server on loopback with PostgreSQL's default settings, removed on exit.

The programs are taken from the PATH, or from where Debian and Red Hat install them (Debian package: postgresql).
"""

import os
import pwd
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from glob import glob
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.processes import free_ports, kill_and_clean_up
from argosy.bench.results.errors import BenchFailed
from argosy.gateway.process.protocols import PROTOCOLS
from argosy.node.base.errors import NodeError

if TYPE_CHECKING:
    from psycopg import Connection as Connection

PROGRAM_DIRECTORIES = ("/usr/lib/postgresql/[1-9][0-9]/bin", "/usr/pgsql-[1-9][0-9]/bin")
SERVER_PROGRAMS = ("initdb", "postgres", "pg_isready")
USER = "postgres"
# PostgreSQL refuses to run as root, so root runs it under this account.
UNPRIVILEGED_ACCOUNT = "nobody"
STOP_SECONDS_MAX = 10.0
# Without the last two, PostgreSQL would log every conflict with its statement, which Argosy does not.
BENCH_SETTINGS = {
    "fsync": "on",
    "synchronous_commit": "on",
    "log_min_messages": "fatal",
    "log_min_error_statement": "fatal",
}


def find_program(name: str) -> str | None:
    """Return the path of a PostgreSQL program: the one on the PATH, or else that of the newest installed version."""
    installed = [each for pattern in PROGRAM_DIRECTORIES for each in sorted(glob(pattern), reverse=True)]
    return shutil.which(name) or shutil.which(name, path=os.pathsep.join(installed))


def missing_tools(*clients: str) -> list[str]:
    """Return the names of the server's programs and of the given client programs that are not installed."""
    return [name for name in (*SERVER_PROGRAMS, *clients) if find_program(name) is None]


def require_postgres(*clients: str) -> None:
    """Raise BenchFailed unless the server and the given client programs are installed."""
    if missing := missing_tools(*clients):
        raise BenchFailed(
            f"not installed: {', '.join(missing)}; put PostgreSQL's programs on the PATH, "
            "or on Debian, install postgresql"
        )


def unmet_requirement(with_server: bool = True) -> str:
    """Return what a benchmark lacks that uses psycopg on Argosy's gateway and on PostgreSQL, or "" if nothing."""
    try:
        PROTOCOLS["pg"].require_installed()
        if with_server:
            require_postgres("pg_basebackup")
    except (BenchFailed, NodeError) as error:
        return str(error)
    return "" if find_spec("psycopg") else "not installed: psycopg; run pip install '.[bench]' in a clone of Argosy"


@contextmanager
def connect(url: str) -> Iterator["Connection"]:
    """Yield a connection of psycopg that commits each statement. Its errors become BenchFailed."""
    import psycopg

    try:
        with psycopg.connect(url, autocommit=True) as connection:
            yield connection
    except psycopg.Error as error:
        raise BenchFailed(" ".join(str(error).split())) from error


def clean_environment() -> dict[str, str]:
    """Return the environment without libpq's variables, which could redirect a client, and with English messages."""
    return {name: value for name, value in os.environ.items() if not name.startswith("PG")} | {"LC_ALL": "C"}


class PostgresServer:
    """A running server with the UTF-8 encoding and the C locale. `settings` override those of postgresql.conf.

    The superuser has a random password, because other users of the machine can reach the port. With `primary`, the
    server is a streaming standby of that one.
    """

    process: "subprocess.Popen[bytes]"

    def __init__(self, settings: Mapping[str, str] | None = None, primary: "PostgresServer | None" = None) -> None:
        require_postgres()
        self.port = free_ports(1)[0]
        self.password: str = primary.password if primary else os.urandom(16).hex()
        self._primary = primary
        fixed = {"listen_addresses": "127.0.0.1", "port": str(self.port), "unix_socket_directories": ""}
        self._settings = {**(settings or {}), **fixed}
        self._processes: list[subprocess.Popen[bytes]] = []
        self._directory = Path(tempfile.mkdtemp(prefix="argosy-postgres-", dir=os.environ.get("ARGOSY_BENCH_DIR")))

    def __enter__(self) -> Self:
        try:
            self._start()
        except BaseException:  # Clean up after Ctrl-C as well.
            self._stop()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._stop()

    @property
    def url(self) -> str:
        """The URL of the database `postgres`, with the superuser's password."""
        return f"postgresql://{USER}:{self.password}@127.0.0.1:{self.port}/postgres"

    def version(self) -> str:
        """Return the server's major version."""
        return (self._directory / "data" / "PG_VERSION").read_text().strip()

    def _start(self) -> None:
        (self._directory / "password").write_text(self.password)
        if os.geteuid() == 0:
            for path in (self._directory, self._directory / "password"):
                shutil.chown(path, UNPRIVILEGED_ACCOUNT)
        options = [f"--username={USER}", "--pwfile=password", "--auth=scram-sha-256", "--encoding=UTF8", "--locale=C"]
        program = "initdb"
        if self._primary:
            program, options = "pg_basebackup", [f"--username={USER}", "--write-recovery-conf", "--checkpoint=fast"]
            options += ["--host=127.0.0.1", f"--port={self._primary.port}"]
        if self._spawn(program, "--pgdata=data", "--no-sync", *options).wait():
            raise BenchFailed(f"{program} failed: {self._log_tail()}")
        settings = [f"--{name}={value}" for name, value in self._settings.items()]
        self.process = self._spawn("postgres", "-D", "data", *settings)
        wait_for("PostgreSQL to accept connections", self._is_ready)

    def _spawn(self, program: str, *arguments: str) -> "subprocess.Popen[bytes]":
        environment = clean_environment() | {"PGPASSWORD": self.password}
        options: dict[str, Any] = {"cwd": self._directory, "env": environment, "stdin": subprocess.DEVNULL}
        if os.geteuid() == 0:
            account = pwd.getpwnam(UNPRIVILEGED_ACCOUNT)
            options |= {"user": account.pw_uid, "group": account.pw_gid, "extra_groups": []}
        with open(self._directory / "server.log", "ab") as log:
            try:
                process = subprocess.Popen([str(find_program(program)), *arguments], stdout=log, stderr=log, **options)
            except PermissionError as error:
                raise BenchFailed(f"cannot run {program} as an unprivileged user: {error}") from error
        self._processes.append(process)
        return process

    def _is_ready(self) -> bool:
        if self.process.poll() is not None:
            raise BenchFailed(f"PostgreSQL exited: {self._log_tail()}")
        command = [str(find_program("pg_isready")), "--quiet", "--host=127.0.0.1", f"--port={self.port}"]
        return subprocess.run(command, env=clean_environment(), check=False).returncode == 0

    def _log_tail(self) -> str:
        lines = (self._directory / "server.log").read_text(errors="replace").splitlines()
        return " ".join(line for line in lines[-4:] if line)

    def _stop(self) -> None:
        """Stop the server with SIGQUIT, because after SIGKILL its backends and shared memory would remain."""
        try:
            for process in self._processes:
                process.send_signal(signal.SIGQUIT)
                with suppress(subprocess.TimeoutExpired):
                    process.wait(STOP_SECONDS_MAX)
        finally:
            kill_and_clean_up(self._processes, self._directory)


@contextmanager
def replicated_postgres(settings: Mapping[str, str]) -> Iterator[tuple[PostgresServer, PostgresServer]]:
    """Yield a primary and its standby. Like a range of three replicas, they sync a commit twice before it returns."""
    settings = {**BENCH_SETTINGS, **settings}
    with (
        PostgresServer(settings | {"synchronous_standby_names": "*"}) as primary,
        PostgresServer(settings, primary) as standby,
    ):
        with connect(primary.url) as connection:
            query = "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync'"
            wait_for("the standby to be synchronous", lambda: connection.execute(query).fetchone())
        yield primary, standby
