"""What a statement fails with: one class, with an SQLSTATE, a place in the text and maybe a hint.

Owns the codes in use and how an error is told. Read next: sql_lite_frontend/base/limits.py.
"""

from argosy.txn.protocol.errors import ArgosyError

SQLSTATE_NAMES = {
    "08006": "connection failure",
    "0A000": "not supported",
    "21000": "wrong number of rows",
    "22003": "number out of range",
    "22012": "division by zero",
    "22023": "wrong parameter",
    "22P02": "not a value of this type",
    "23502": "NULL not allowed",
    "23505": "key exists",
    "23514": "check failed",
    "25001": "transaction is open",
    "25P01": "no transaction is open",
    "25P02": "transaction has failed",
    "40001": "transaction was aborted",
    "40003": "outcome unknown",
    "42601": "wrong syntax",
    "42701": "column named twice",
    "42702": "which column?",
    "42703": "no such column",
    "42704": "no such index",
    "42710": "name is taken",
    "42803": "neither grouped nor aggregated",
    "42804": "wrong type",
    "42883": "no such function",
    "42P01": "no such table",
    "42P07": "exists already",
    "42P10": "no unique key",
    "42P16": "wrong table definition",
    "53200": "too much to hold in memory",
    "54000": "limit exceeded",
    "54001": "statement too complex",
    "55000": "not ready",
    "57014": "cancelled",
}

SUGGESTION_CUTOFF = 0.8  # how much of a word has to be right for a guess

# What sqlglot makes of something -> what was written.
FEATURE_NAMES = {
    "ANONYMOUS instead of a table's name": "a function in FROM",
    "BITWISEAND": "&",
    "BITWISELEFTSHIFT": "<<",
    "BITWISENOT": "~",
    "BITWISEOR": "|",
    "BITWISERIGHTSHIFT": ">>",
    "BITWISEXOR": "^",
    "CONCAT": "a text beside a text",
    "DB in a table": "a schema in front of a table",
    "FOREIGNKEY": "FOREIGN KEY",
    "LOCKS in SELECT": "FOR UPDATE",
    "PARAMETER": "@ in front of a name",
    "PROPERTIES in CREATE TABLE": "TEMP, STRICT or the like",
    "REFERENCE": "REFERENCES",
    "REGEXPLIKE": "REGEXP",
    "TUPLE": "(a, b) as one value",
    "VAR": "DEFAULT as a value",
    "WINDOW": "OVER",
    "WINDOWS in SELECT": "WINDOW",
}

# What is not supported -> what does the same.
UNSUPPORTED_HINTS = {
    "REPLACE in INSERT": "INSERT … ON CONFLICT (KEY) DO UPDATE SET …",
    "IGNORE in INSERT": "INSERT … ON CONFLICT DO NOTHING",
    "REPLACE": "INSERT … ON CONFLICT (KEY) DO UPDATE SET …",
    "TRUNCATE": "DELETE FROM; of a large table DROP TABLE, then CREATE TABLE",
    "DESCRIBE": "\\d TABLE in argosy sql",
    "ALTER": "CREATE TABLE, then INSERT INTO … SELECT …",
    "AUTOINCREMENT": "whoever writes a row gives its key",
    "SERIAL in a type": "whoever writes a row gives its key",
    "CURRENT_TIMESTAMP": "there is no clock: write the time, as in TIMESTAMP '2024-02-29 12:30', or give a parameter",
    "CURRENT_DATE": "there is no clock: write the date, as in DATE '2024-02-29', or give a parameter",
    "MONEY in a type": "NUMERIC(10, 2)",
    "IF": "IIF(x, y, z), or CASE WHEN x THEN y ELSE z END",
    "FIELD in IN": "IN (?, ?, …), with one ? for each value",
    "FROM in UPDATE": "SET a = (SELECT …) WHERE EXISTS (SELECT …)",
    "USING in DELETE": "WHERE EXISTS (SELECT …)",
    "EXPRESSION in CREATE TABLE": "CREATE TABLE, then INSERT INTO … SELECT …",
    "JOINS in a table": "WHERE EXISTS (SELECT …) in a write; in a query each ON stands behind its own JOIN",
    "NATURAL in JOIN": "USING (COLUMN, …)",
    "FETCH": "LIMIT",
    **{f"{part}()": f"EXTRACT({part} FROM x)" for part in ("YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "HOUR")},
    **dict.fromkeys(("TO_CHAR()", "DATE_FORMAT()"), "STRFTIME('%Y-%m', x)"),
    **dict.fromkeys(("TO_DATE()", "STRPTIME()"), "CAST(x AS DATE), of a text as 2024-02-29: SUBSTR and || make one"),
    **dict.fromkeys(("DATEDIFF()", "DATE_DIFF()", "JULIANDAY()", "AGE()"), "x - y are the days between two DATEs"),
    "ISNULL()": "x IS NULL, or COALESCE(x, y)",
    "NOTNULL()": "x IS NOT NULL",
    "NVL()": "COALESCE(x, y)",
    "LEN()": "LENGTH(x)",
    "WINDOW": "SUM(x) OVER (ORDER BY k) is (SELECT SUM(u.x) FROM t AS u WHERE u.k <= t.k)",
    "LOCKS in SELECT": "what a transaction has read is still so when it commits, else it is aborted",
    "SAVEPOINT": "a statement that fails has changed nothing, and its transaction goes on",
    "DB in a table": "write the table's name alone",
    "TUPLE": "a = 1 AND b = 2",
    "VAR": "leave the column out, and name the others: INSERT INTO t (a, b) …",
    "PARAMETER": "a parameter is ? or :name",
    "CONCAT": "|| puts texts together",
    "ANY": "IN (SELECT …), or a comparison with (SELECT MAX(x) …)",
    "ALL": "NOT IN (SELECT …), or a comparison with (SELECT MAX(x) …)",
    "COLLATE": "LOWER(x), or ILIKE",
    "DUPLICATE in ON CONFLICT": "ON CONFLICT (KEY) DO UPDATE SET …",
    **{
        f"{part} in {word}": f"{word} … WHERE k IN (SELECT k FROM … ORDER BY … LIMIT …)"
        for part in ("ORDER", "LIMIT")
        for word in ("UPDATE", "DELETE")
    },
    "LOG()": "LN(x) or LOG10(x)",
    "UNIXEPOCH()": "EXTRACT(EPOCH FROM x)",
    **dict.fromkeys(("TO_TIMESTAMP()", "FROM_UNIXTIME()"), "TIMESTAMP '1970-01-01' + INTERVAL x SECONDS"),
    "CREATE VIEW": "WITH name AS (SELECT …) in front of a query",
    "QUERY": "EXPLAIN SELECT …",
    "LAST_INSERT_ROWID()": "INSERT … RETURNING",
    "INTERVAL": "it stands behind + or -, as in DATE '2024-02-29' + INTERVAL '1 year'",
}
UNSUPPORTED_HINTS["NOW()"] = UNSUPPORTED_HINTS["CURRENT_TIMESTAMP"]
UNSUPPORTED_HINTS["WINDOWS in SELECT"] = UNSUPPORTED_HINTS["WINDOW"]
UNKNOWN_TABLE_HINT = "SHOW TABLES lists them, and one with large letters stands in double quotes"


class SqlError(ArgosyError):
    """A statement did not happen. `state` is its SQLSTATE; `offset` the place in the text, None if it has none."""

    def __init__(self, state: str, message: str, offset: int | None = None, hint: str = "") -> None:
        assert state in SQLSTATE_NAMES, f"{state} has no name in STATES"
        super().__init__(message)
        self.state = state
        self.message = message
        self.offset = offset if offset is None or offset >= 0 else None
        self.hint = hint
        self.text = ""

    def with_text(self, text: str) -> "SqlError":
        """The error, which now knows the text that `offset` counts in."""
        self.text = text
        return self

    @property
    def position(self) -> tuple[int, int] | None:
        """Line and column, both from 1."""
        if self.offset is None:
            return None
        before = self.text[: self.offset]
        return before.count("\n") + 1, self.offset - (before.rfind("\n") + 1) + 1

    def __str__(self) -> str:
        location = "" if self.position is None else " (line {}, column {})".format(*self.position)
        return f"{self.state} {SQLSTATE_NAMES[self.state]}: {self.message}{location}" + (
            f"; {self.hint}" if self.hint else ""
        )
