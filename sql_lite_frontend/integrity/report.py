"""The findings of a check, and the advice for each kind."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Enum

from argosy.node.base.records import Record
from argosy.sql.base.lexical import quote_identifier, quote_unless_plain
from argosy.sql.base.rows import Row
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.index_entries import format_key

EXAMPLES_MAX = 5
KEYLESS_COLUMNS_SHOWN = 6


class Damage(Enum):
    """A kind of damage. Its name in lower case is the `kind` in JSON."""

    MISSING_ENTRY = "index {name} lacks the entries of rows", "Run REINDEX TABLE {table}."
    STRAY_ENTRY = "index {name} has entries that match no row", "Run REINDEX TABLE {table}."
    DUPLICATE = (
        "rows repeat a key of {name}",
        "Delete or change all but one row of each key, then run REINDEX TABLE {table}.",
    )
    MISPLACED_ROW = (
        "rows are not stored under their primary key",
        "Copy the rows to a new table with INSERT ... SELECT, and drop this one.",
    )
    NOT_NULL = "column {name} is NOT NULL, but holds NULL", "Give those rows a value, or delete them."
    CHECK = "rows violate check constraint {name}", "Update or delete those rows."
    INVALID_VALUE = "column {name} holds values that its type or domain forbids", "Update or delete those rows."
    PADDING = (
        "column {name} holds char(n) values with stored padding, which comparisons miss",
        "Remove any duplicates, then assign the values again: UPDATE {table} SET {name} = rtrim({name}). "
        "Cast an array or a composite value to text and back instead.",
    )
    GENERATED = "generated column {name} differs from its expression", "Run UPDATE {table} SET {name} = DEFAULT."
    FOREIGN_KEY = (
        "rows violate foreign key {name}",
        "Repair the referenced table if it is damaged. Then insert the missing rows there, or change these.",
    )
    MARKED_STORAGE = (
        "storage that is in use is marked as dropped",
        "Garbage collection withdraws the marker. Then take a backup with --full.",
    )
    SHARED_INDEX = "index {name} shares its storage with another", "Run REINDEX TABLE {table}."
    SHARED_ROWS = (
        "the table shares its storage with another",
        "Copy the rows of each to a new table with INSERT ... SELECT, and drop both.",
    )

    def __init__(self, problem: str, advice: str) -> None:
        self.problem = problem
        self.advice = advice


@dataclass(slots=True)
class Finding:
    """All damage of one kind to the index, constraint or column called `name`. `examples` identifies a few rows."""

    database: str
    table: str
    kind: str
    name: str
    problem: str
    advice: str
    count: int = 0
    examples: list[str] = field(default_factory=list)


class Unchecked(Record):
    """A table whose check ended early."""

    database: str
    table: str
    problem: str


class OutdatedIndex(Record):
    """An index that queries avoid, with the state that the shell shows for it. That alone is no damage."""

    database: str
    table: str
    name: str
    state: str
    advice: str


@dataclass(slots=True)
class Report:
    """The outcome of a check. Its size depends on the schema, but not on the number of damaged rows."""

    databases: int = 0
    tables: int = 0
    indexes: int = 0
    rows: int = 0
    damaged: list[Finding] = field(default_factory=list)
    unchecked: list[Unchecked] = field(default_factory=list)
    outdated: list[OutdatedIndex] = field(default_factory=list)

    @property
    def is_sound(self) -> bool:
        """Whether everything was checked, and nothing is damaged."""
        return not (self.damaged or self.unchecked)


class TableFindings:
    """The collector that adds the damage of one table to a report."""

    def __init__(self, report: Report, database: str, table: Table) -> None:
        self._report = report
        self._database = database
        self._table = table
        self._findings: dict[tuple[Damage, str], Finding] = {}

    def add(self, damage: Damage, name: str, example: str) -> None:
        """Count one damaged row or index entry."""
        finding = self._findings.get((damage, name))
        if finding is None:
            finding = Finding(
                database=self._database,
                table=quote_unless_plain(self._table.name),
                kind=damage.name.lower(),
                name=name,
                problem=damage.problem.format(name=quote_unless_plain(name)),
                advice=damage.advice.format(name=quote_identifier(name), table=quote_identifier(self._table.name)),
            )
            self._findings[damage, name] = finding
            self._report.damaged.append(finding)
        finding.count += 1
        if len(finding.examples) < EXAMPLES_MAX:
            finding.examples.append(example)

    def add_row(self, damage: Damage, name: str, row: Row) -> None:
        """Count a row, and identify it by its primary key, or else by its first columns."""
        table = self._table
        positions: Sequence[int] = table.primary_key
        if table.has_hidden_key:
            positions = range(min(len(table.visible_columns), KEYLESS_COLUMNS_SHOWN))
        self.add(damage, name, format_key(table, positions, tuple(row[each] for each in positions)))
