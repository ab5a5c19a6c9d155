"""The SQL error class, the SQLSTATE codes in use, and hints for unsupported features."""

import re

from argosy.txn.protocol.errors import ArgosyError

LINE_BREAK = re.compile(r"\r\n?|\n")
# The character between the schema and the bare name of an object (sql_lite_frontend/base/system/qualified.py).
# Unicode reserves it for internal use, so a message that quotes a value does not contain it.
SEPARATOR = "\ufdd0"
_MISSING_SCHEMA = re.compile(rf'(?<![^\s"]){SEPARATOR}(?=[^\s"])')

SQLSTATE_NAMES = {
    "08006": "connection failure",
    "08P01": "protocol violation",
    "0A000": "feature not supported",
    "0LP01": "invalid grant operation",
    "0Z002": "no active exception handler",
    "21000": "cardinality violation",
    "22000": "data exception",
    "22001": "string too long",
    "22003": "value out of range",
    "22004": "null value not allowed",
    "22005": "error in assignment",
    "22007": "invalid date or time format",
    "22008": "date or time out of range",
    "22009": "invalid time zone offset",
    "2200H": "sequence exhausted",
    "22011": "substring error",
    "22012": "division by zero",
    "22013": "invalid frame offset",
    "22014": "invalid argument for ntile",
    "22015": "interval out of range",
    "22016": "invalid argument for nth_value",
    "2201B": "invalid regular expression",
    "2201E": "invalid argument for logarithm",
    "2201F": "invalid argument for power",
    "2201G": "invalid argument for width_bucket",
    "2201W": "invalid row count in limit clause",
    "2201X": "invalid row count in result offset clause",
    "22021": "invalid byte sequence",
    "22023": "invalid parameter value",
    "22025": "invalid escape sequence",
    "22026": "string length mismatch",
    "2202E": "array subscript error",
    "22033": "invalid JSON subscript",
    "22036": "non-numeric JSON item",
    "22038": "single JSON item required",
    "22039": "JSON array not found",
    "2203A": "JSON member not found",
    "2203B": "JSON number not found",
    "2203C": "JSON object not found",
    "22P02": "invalid text representation",
    "22P03": "invalid binary representation",
    "22P04": "bad copy format",
    "22P05": "untranslatable character",
    "23502": "not-null violation",
    "23503": "foreign key violation",
    "23505": "unique violation",
    "23P01": "exclusion violation",
    "23514": "check violation",
    "25001": "active transaction",
    "25006": "read-only transaction",
    "25P01": "no active transaction",
    "25P02": "in failed transaction",
    "25P03": "idle transaction timeout",
    "26000": "invalid statement name",
    "27000": "row changed by a trigger",
    "28000": "invalid authorization",
    "28P01": "invalid password",
    "2BP01": "dependent objects exist",
    "2F005": "function ended without RETURN",
    "34000": "invalid cursor name",
    "39000": "invalid call of an extension",
    "3B001": "invalid savepoint",
    "3D000": "invalid database name",
    "3F000": "invalid schema name",
    "40001": "serialization failure",
    "40003": "outcome unknown",
    "40P01": "deadlock detected",
    "42501": "permission denied",
    "42601": "syntax error",
    "42602": "invalid name",
    "42701": "duplicate name",
    "42702": "ambiguous column",
    "42703": "undefined column",
    "42704": "undefined object",
    "42710": "duplicate constraint",
    "42712": "duplicate alias",
    "42723": "duplicate function",
    "42725": "ambiguous function",
    "42803": "grouping error",
    "42804": "type mismatch",
    "42809": "wrong object type",
    "42830": "invalid foreign key",
    "42846": "cannot cast",
    "42883": "undefined function",
    "428C9": "generated column",
    "42939": "reserved name",
    "42P01": "undefined table",
    "42P02": "undefined parameter",
    "42P03": "duplicate cursor",
    "42P04": "duplicate database",
    "42P05": "duplicate prepared statement",
    "42P06": "duplicate schema",
    "42P07": "duplicate table or index",
    "42P08": "ambiguous parameter",
    "42P10": "invalid column reference",
    "42P13": "invalid function definition",
    "42P16": "invalid table definition",
    "42P17": "invalid object definition",
    "42P18": "indeterminate type",
    "42P19": "invalid recursion",
    "42P20": "windowing error",
    "53100": "disk full",
    "53200": "out of memory",
    "53300": "too many connections",
    "53400": "configured limit exceeded",
    "54000": "limit exceeded",
    "54001": "statement too complex",
    "54011": "too many columns",
    "55000": "object not ready",
    "55006": "object in use",
    "55P02": "setting cannot be changed",
    "55P03": "lock not available",
    "57014": "statement cancelled",
    "57P01": "server shutting down",
    "57P03": "cannot connect now",
    "57P05": "idle session timeout",
    "72000": "snapshot too old",
    "P0001": "raised exception",
    "P0002": "no data found",
    "P0003": "too many rows",
    "XX000": "internal error",
}

SUGGESTION_CUTOFF = 0.8  # Minimum similarity for a "did you mean" suggestion.

# Maps feature names derived from sqlglot's node names to the syntax that the user wrote.
FEATURE_NAMES = {
    "BRACKET": "a subscript",
    "CONCAT": "concatenation of adjacent string literals",
    "PARAMETER": "the @name syntax",
    "PROPERTIES in CREATE TABLE": "a table option such as TEMP or STRICT",
    "VAR": "DEFAULT outside INSERT and SET",
}

# Maps an unsupported feature to a hint that names an alternative.
UNSUPPORTED_HINTS = {
    **dict.fromkeys(("CREATE TYPE", "CREATE DOMAIN", "DROP TYPE"), "use PostgreSQL's dialect: --dialect postgres"),
    "DESCRIBE": "use \\d TABLE in argosy sql",
    "SERIAL in a type": "SERIAL can only define a new column; elsewhere use INTEGER",
    "MONEY in a type": "use NUMERIC(10, 2)",
    "IF": "use IIF(x, y, z) or CASE WHEN x THEN y ELSE z END",
    "FIELD in IN": "use IN (?, ?, …) with one ? for each value",
    "EXPRESSION in CREATE TABLE": "use CREATE TABLE followed by INSERT INTO … SELECT …",
    "JOINS in a table": "in UPDATE or DELETE, use WHERE EXISTS (SELECT …); in a query, put each ON after its own JOIN",
    **{f"{part}()": f"use EXTRACT({part} FROM x)" for part in ("YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "HOUR")},
    "DATE_FORMAT()": "use STRFTIME('%Y-%m', x) or TO_CHAR(x, 'YYYY-MM')",
    "STRPTIME()": "use TO_DATE(x, 'DD/MM/YYYY')",
    **dict.fromkeys(("DATEDIFF()", "DATE_DIFF()"), "use x - y for the number of days between two DATEs"),
    "BRACKET": "use x -> 0 for an element of JSON, or PostgreSQL's dialect for one of an array",
    "ARRAY_AGG()": "use JSON_AGG or STRING_AGG",
    "ARRAY": "write an array as text, such as '{1,2}', or use a JSON array",
    "ARRAY in a type": "write the type of the elements and [], as in TEXT[]",
    **dict.fromkeys(("TIMETZ in a type", "TIME WITH TIME ZONE in a type"), "use TIME or TIMESTAMPTZ"),
    "ISNULL()": "use x IS NULL or COALESCE(x, y)",
    "NOTNULL()": "use x IS NOT NULL",
    "NVL()": "use COALESCE(x, y)",
    "LEN()": "use LENGTH(x)",
    "PARAMETER": "write parameters as ? or :name",
    "CONCAT": "use || to concatenate strings",
    "DUPLICATE in ON CONFLICT": "use ON CONFLICT (key) DO UPDATE SET …",
    **{
        f"{part} in {word}": f"use {word} … WHERE k IN (SELECT k FROM … ORDER BY … LIMIT …)"
        for part in ("ORDER", "LIMIT")
        for word in ("UPDATE", "DELETE")
    },
    "FROM_UNIXTIME()": "use TO_TIMESTAMP(x)",
    "COPY": "COPY runs in argosy sql; from a program, use executemany",
    "QUERY": "use EXPLAIN SELECT …",
}
UNKNOWN_TABLE_HINT = "list the tables with SHOW TABLES; a name with upper-case letters needs double quotes"


def count_line_breaks(text: str) -> int:
    """Count the line breaks, each of which is LF, CRLF or CR."""
    return text.count("\n") + text.count("\r") - text.count("\r\n")


def shown(text: str) -> str:
    """Return a name, or a message with names, with a dot after each schema."""
    return _MISSING_SCHEMA.sub("", text).replace(SEPARATOR, ".") if SEPARATOR in text else text


class SqlError(ArgosyError):
    """The failure of a statement. `state` is the SQLSTATE, and `offset` is the position in the text, if known.

    `title` replaces the name of the SQLSTATE if the error has a more specific one. `fields` holds the further
    parts of PostgreSQL's error reports: `detail`, `context`, `table`, `column`, `constraint` and so on.
    """

    def __init__(self, state: str, message: str, offset: int | None = None, hint: str = "", title: str = "") -> None:
        assert state in SQLSTATE_NAMES, f"SQLSTATE {state} is missing from SQLSTATE_NAMES"
        message, hint = shown(message), shown(hint)
        super().__init__(message)
        self.state = state
        self.title = title or SQLSTATE_NAMES[state]
        self.message = message
        self.offset = offset if offset is None or offset >= 0 else None
        self.hint = hint
        self.text = ""
        self.fields: dict[str, str] = {}
        self.postgres_wording = state, message

    def for_postgres(self, message: str = "", state: str = "", **fields: str) -> "SqlError":
        """Set what PostgreSQL connections report, because their frameworks parse it, and return the error."""
        self.postgres_wording = state or self.state, shown(message) or self.message
        self.fields.update(fields)
        return self

    def with_text(self, text: str) -> "SqlError":
        """Attach the statement text that `offset` refers to, and return the error."""
        self.text = text
        return self

    def copy(self) -> "SqlError":
        """Return the error without its traceback and context.

        Code that keeps an error stores and raises copies, because the frames would form a cycle with their keeper.
        """
        error = type(self).__new__(type(self), *self.args)
        vars(error).update(vars(self), fields=dict(self.fields))
        error.__cause__ = self.__cause__ if isinstance(self.__cause__, ArgosyError) else None
        return error

    @property
    def position(self) -> tuple[int, int] | None:
        """The 1-based line and column of the error, or None if unknown."""
        if self.offset is None:
            return None
        before = self.text[: self.offset]
        return count_line_breaks(before) + 1, self.offset - max(before.rfind("\n"), before.rfind("\r"))

    @property
    def summary(self) -> str:
        """The SQLSTATE, its title and the message."""
        has_title = self.message.partition(": ")[0] == self.title
        return f"{self.state} {self.message}" if has_title else f"{self.state} {self.title}: {self.message}"

    def __str__(self) -> str:
        location = "" if self.position is None else " (line {}, column {})".format(*self.position)
        return f"{self.summary}{location}" + (f"; {self.hint}" if self.hint else "")


class HeldError:
    """An error that is raised again after a wait outside its handler.

    A plain variable would form a cycle with the traceback, and keep the memory of the failed work.
    """

    def __init__(self, error: Exception) -> None:
        self.error = error

    def take(self) -> Exception:
        """Return the error, and forget it."""
        error = self.error
        del self.error
        return error
