"""What a step does on a database, and Argosy in this process."""

import os
import traceback
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from shutil import disk_usage
from tempfile import TemporaryDirectory

import argosy
from argosy.api.sync import Database
from argosy.sql.base.errors import SqlError
from argosy.sql.integrity.check import SqlCheck
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.storage.databases import resolve_database
from argosy.sql.storage.login_settings import LoginSettings
from tests.postgres_differential.histories.model import TABLE_NAMES, Step
from tests.sharding.nodes import sharded
from tests.sql.support.postgres_client import PostgresClient

CONTENT_QUERIES = (*(f"TABLE {each}" for each in TABLE_NAMES), "TABLE tally", "SELECT entry FROM log")
IDLE = "I"
IN_TRANSACTION = "T"
FAILED = "E"
INTERNAL_ERROR = "XX000"


@dataclass
class Outcome:
    """The answer to a step, and the rows of each of CONTENT_QUERIES after it. All rows are sorted."""

    state: str = ""
    message: str = ""
    tag: str = ""
    rows: list[str] = field(default_factory=list)
    notices: list[str] = field(default_factory=list)
    contents: dict[str, list[str]] = field(default_factory=dict)


def format_rows(rows) -> list[str]:
    return sorted("|".join("NULL" if each is None else each for each in row) for row in rows)


class Subject(ABC):
    """A connection to an empty database. `script` collects its steps in a form that psql can run."""

    def __init__(self) -> None:
        self.script: list[str] = []
        self._queries: list[str] = []

    @property
    @abstractmethod
    def status(self) -> str:
        """The state of the transaction: IDLE, IN_TRANSACTION or FAILED."""

    @abstractmethod
    def send(self, text: str, data: str = "") -> Outcome:
        """Run one statement."""

    def run(self, step: Step, reads_tables: bool = True) -> Outcome:
        """Run a step, and read the tables."""
        if not (step.is_setup or self._queries):  # A shrunk history lacks some tables.
            self._queries = [each for each in CONTENT_QUERIES if not self.send(each).state]
        is_guarded = step.is_guarded and self.status == IN_TRANSACTION
        if is_guarded:
            self.record("SAVEPOINT guard")
        outcome = self.record(step.text, step.data)
        if is_guarded:
            self.record("ROLLBACK TO guard" if outcome.state else "RELEASE guard")
        if reads_tables and self.status != FAILED and not step.text.endswith("TO renamed"):
            for query in self._queries:
                answer = self.send(query)
                outcome.contents[query] = [answer.state] if answer.state else answer.rows
        return outcome

    def record(self, text: str, data: str = "") -> Outcome:
        """Run one statement, and add it to the script."""
        self.script.append(f"{text};\n{data}\\." if data else f"{text};")
        return self.send(text, data)


class Argosy(Subject):
    """A session with PostgreSQL's defaults."""

    def __init__(self, database: Database, database_id: int) -> None:
        super().__init__()
        self.engine = PostgresEngine(database.router, database_id)
        self.client = PostgresClient(self.engine, database.runner.run, LoginSettings(postgres_defaults=True))

    @property
    def status(self) -> str:
        return self.client.session.status

    def send(self, text: str, data: str = "") -> Outcome:
        try:
            answer = self.client.answers(text, [data.encode()])[-1]
            outcome = Outcome(tag=answer.tag, rows=format_rows(answer.texts))
        except SqlError as error:
            outcome = Outcome(*error.postgres_wording)
        except Exception:  # A gateway would report this as an internal error.
            outcome = Outcome(INTERNAL_ERROR, traceback.format_exc(limit=-3))
        outcome.notices = self.client.notices()
        return outcome

    def close(self) -> None:
        self.client.wait(self.client.session.close())

    def find_damage(self) -> str:
        """Return what `argosy check --sql` finds in the committed data."""
        check = SqlCheck(self.engine.workspace)
        self.client.wait(check.check_database(self.engine.database.begin()))
        report = check.report
        return "; ".join(f"{each.table}: {each.problem}" for each in (*report.damaged, *report.unchecked))


class Node:
    """An embedded node with one database for each history, which is much faster than a node for each."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._admin = PostgresClient(PostgresEngine(database.router), database.runner.run)

    @contextmanager
    def new_subject(self) -> Iterator[Argosy]:
        self._admin("CREATE DATABASE history")
        database_id = self._admin.wait(resolve_database(self._admin.engine.database, "history"))
        try:
            with closing(Argosy(self._database, database_id)) as subject:
                yield subject
        finally:
            self._admin("DROP DATABASE history")


def memory_folder() -> TemporaryDirectory:
    """Return a temporary folder that is in memory if possible, so that no commit waits for a disk."""
    parent = "/dev/shm" if os.access("/dev/shm", os.W_OK) and disk_usage("/dev/shm").free > 1 << 30 else None
    return TemporaryDirectory(prefix="argosy-", dir=parent)


@contextmanager
def running_node() -> Iterator[Node]:
    with memory_folder() as folder, argosy.open(folder) as database:
        yield Node(database)


@contextmanager
def sharded_node() -> Iterator[Node]:
    with memory_folder() as folder, argosy.open(folder) as database, sharded(database):
        yield Node(database)
