"""The answers of both servers to one statement, and the documented differences between them."""

import re
import struct
from dataclasses import dataclass, field, replace
from decimal import Decimal

from psycopg import Connection, pq

from tests.postgres_differential.values import KINDS, Statement

NUMERIC, TIME = KINDS["numeric"].oid, KINDS["time"].oid
_ARRAYS = {kind.oid for name, kind in KINDS.items() if name.endswith("[]")}
_FLOATS = {KINDS["float4"].oid: "!f", KINDS["float8"].oid: "!d"}
_FIRST_USER_OID = 16384  # Each server numbers the types that a user has created in its own way.
_INTERVAL_YEARS_MAX = 2_700_000
_ROWS_SHOWN = 12


@dataclass(frozen=True)
class Answer:
    """A server's response to one statement. The rows hold the bytes that it sent."""

    status: str
    state: str = ""
    tag: str = ""
    names: tuple[str, ...] = ()
    types: tuple[int, ...] = ()
    rows: tuple[tuple[bytes | None, ...], ...] = ()
    message: str = field(default="", compare=False)

    def __str__(self):
        if self.state:
            return f"{self.state} {self.message} ({self.status})"
        columns = ", ".join(f"{name}:{oid}" for name, oid in zip(self.names, self.types, strict=True))
        return f"{self.tag} ({self.status}) [{columns}] {list(self.rows[:_ROWS_SHOWN])}"


def ask(connection: Connection, statement: Statement, values=(), is_parsed=False) -> Answer:
    """Send a statement: as a simple Query, unless it is prepared or has parameters or binary results."""
    link, text, parameters = connection.pgconn, statement.text.encode(), statement.parameters
    oids, formats = [each.oid for each in parameters], [int(each.binary) for each in parameters]
    if is_parsed:
        result = link.exec_prepared(b"", values, formats, int(statement.binary))
    elif parameters or statement.binary or statement.prepared:
        result = link.exec_params(text, values, oids, formats, int(statement.binary))
    else:
        result = link.exec_(text)
    status = pq.TransactionStatus(link.transaction_status).name
    if result.status == pq.ExecStatus.FATAL_ERROR:
        state = result.error_field(pq.DiagnosticField.SQLSTATE) or b"08006"
        message = result.error_field(pq.DiagnosticField.MESSAGE_PRIMARY) or result.error_message
        return Answer(status, state.decode(), message=message.decode())
    columns = range(result.nfields)
    names = tuple(result.fname(each).decode() for each in columns)
    types = tuple(min(result.ftype(each), _FIRST_USER_OID) for each in columns)
    rows = tuple(tuple(result.get_value(row, each) for each in columns) for row in range(result.ntuples))
    return Answer(status, "", (result.command_status or b"").decode(), names, types, rows)


def _representative(value, oid, binary):
    """Return the same result for all values that SQL considers equal."""
    if value is None:
        return None
    if oid == NUMERIC:
        return value[:6] + value[8:] if binary else f"{Decimal(value.decode()).normalize():f}".encode()
    if oid in _FLOATS:
        return repr((struct.unpack(_FLOATS[oid], value)[0] if binary else float(value)) + 0.0).encode()
    return _canonical(value, oid, binary)


def _canonical(value, oid, binary):
    """Return a value without the sign bit of NaN, and without the flag that an array may contain NULL."""
    if not binary or value is None:
        return value
    if oid in _FLOATS:
        return repr(struct.unpack(_FLOATS[oid], value)[0]).encode()
    return value[:4] + value[8:] if oid in _ARRAYS else value


def normalize(answer: Answer, statement: Statement) -> Answer:
    """Remove from an answer what SQL leaves open."""
    convert = _representative if statement.merges else _canonical
    rows = [
        tuple(convert(*each, statement.binary) for each in zip(row, answer.types, strict=True)) for row in answer.rows
    ]
    return replace(answer, rows=tuple(rows if statement.ordered else sorted(rows, key=repr)))


def documented_difference(statement: Statement, ours: Answer, theirs: Answer, version: int) -> str | None:
    """Return the topic in docs/reference/postgres-differences.md that explains two different answers in text."""
    classes = {ours.state[:2], theirs.state[:2]}
    if statement.several_faults and ours.status == theirs.status and classes <= {"22", "23", "25"}:
        return "order of evaluation"
    if theirs.state[:2] == "22" and ours.tag == "UPDATE 0":
        return "order of evaluation"
    if theirs.state == "42P01" and "no schema has been selected" in ours.message and " VIEW " in str(statement):
        return "order of evaluation"  # The view has no schema to go in, and reads a missing table too.
    return _documented_value(str(statement), ours, theirs, version) if statement.ill_typed else None


def _documented_value(sent: str, ours: Answer, theirs: Answer, version: int) -> str | None:
    text = " ".join(each.decode() for row in theirs.rows for each in row if each)
    is_far = re.search(r"\d{5}-\d\d-|infinity", text) or re.search("0001-01|9999-12", sent)
    is_long_interval = any(int(each) > _INTERVAL_YEARS_MAX for each in re.findall(r"(\d+) years", text))
    if (
        " BC" in text
        or (is_far and ours.state in ("22008", "0A000"))
        or (is_long_interval and ours.state in ("22008", "22015"))
        or (theirs.types == (TIME,) and text == "24:00:00")
    ):
        return "dates and times"
    if ours.state == "0A000" and "NaN" in ours.message:
        return "numeric"
    if ours.state == "42883" and "inet" in ours.message:
        return "inet"
    if "json_strip_nulls" in sent and re.fullmatch(r'-0|\de-?\d|{"a":1,"a":2}', text):
        return "json"
    if version < 160000 and " ^ " in sent and ours.types == theirs.types == (NUMERIC,):
        return "PostgreSQL 16 changed the scale of a power"
    return None


class Pair:
    """A connection to Argosy and one to PostgreSQL."""

    def __init__(self, ours: Connection, theirs: Connection, encoder: Connection):
        self.ours, self.theirs, self.encoder = ours, theirs, encoder
        self._parsed = None  # the text and the types of the unnamed statement, if both servers have one

    def encode(self, parameter):
        """Return the bytes of a parameter. PostgreSQL supplies the binary format, on a connection of its own."""
        if parameter.text is None or not parameter.binary:
            return None if parameter.text is None else parameter.text.encode()
        query = Statement("SELECT $1", (replace(parameter, binary=False),), binary=True)
        return ask(self.encoder, query, [parameter.text.encode()]).rows[0][0]

    def answers(self, statement: Statement) -> tuple[Answer, Answer]:
        values = list(map(self.encode, statement.parameters))
        signature = statement.text, [each.oid for each in statement.parameters]
        is_parsed = statement.prepared and signature == self._parsed
        ours, theirs = (
            normalize(ask(each, statement, values, is_parsed), statement) for each in (self.ours, self.theirs)
        )
        self._parsed = signature if statement.prepared and not (ours.state or theirs.state) else None
        return ours, theirs

    def explain(self, statement: Statement, ours: Answer, theirs: Answer) -> str | None:
        """Return the documented difference that explains two different answers, if there is one."""
        if statement.binary and statement.ill_typed:  # Such a statement has no effects, so it can be repeated.
            statement = replace(statement, binary=False)
            ours, theirs = self.answers(statement)
        elif statement.binary:
            theirs = replace(theirs, rows=())
        version = self.theirs.info.server_version
        return None if ours == theirs else documented_difference(statement, ours, theirs, version)
