"""Limits and tuning constants of the SQL front end, and the checks that run before parsing.

The token check protects sqlglot. Its parser is recursive, and it tries a bracket after a type name in two ways, so its
running time doubles with each level of such nesting.
"""

from collections.abc import Iterable

from argosy.sql.base.errors import SqlError

STATEMENT_BYTES_MAX = 1 << 20
RECORD_CHARS_MAX = 40 << 20  # of a row in a file or in COPY, where a byte may take two characters
TOKENS_MAX = 300_000  # enough for a VALUES list of PARAMETERS_MAX rows
DEPTH_MAX = 110  # nesting of brackets and CASE; also the number of consecutive unary operators
TYPE_DEPTH_MAX = 3  # nesting of brackets that follow a type name
BACKTRACKS_PER_TOKEN_MAX = 50  # Valid statements are known to need up to 8.
EXPRESSION_DEPTH_MAX = 120  # tree depth: a + b + c is one level deeper than a + b
EXPRESSION_NODES_MAX = 100_000  # per statement
CHAIN_OPERATORS_MAX = 1_000  # as in a + b - c
NESTED_OPERATORS_MAX = 100  # A longer chain that would be too deep is a list of steps, which adds no depth.
COLUMNS_MAX = 1_600  # per table
RESULT_COLUMNS_MAX = 1_664
INDEX_COLUMNS_MAX = 256
INDEXES_MAX = 64  # per table
FOREIGN_KEYS_MAX = 256  # per table
NAME_BYTES_MAX = 64
JOINS_MAX = 63  # per FROM clause
ROW_VALUES_MAX = 32  # values in a row value such as (a, b)
QUERIES_MAX = 2_000  # per statement, counting a WITH query at each use
QUERY_DEPTH_MAX = 16  # nesting of queries
PARAMETERS_MAX = 65_535
SAVEPOINTS_MAX = 100_000  # per transaction
OPERATOR_MEMORY_MAX = 256 << 20  # estimated bytes that one sort, GROUP BY, DISTINCT or hash table holds in memory
TOTAL_MEMORY_MAX = 1 << 30  # the default for all operators and transactions of a process together
SPILL_BYTES_MAX = 16 << 30  # all temporary files of one engine
SPILL_BLOCK_BYTES = 256 << 10  # estimated memory of the rows that are written to a temporary file at once
SPILL_PARTITIONS = 32  # parts into which the rows of a full hash table are divided
SORT_RUN_ROWS = 32_768  # rows that are sorted without a pause
MERGED_RUNS = 16  # So many spilled runs of a sort are merged into one, which bounds the memory of the last merge.
WORK_PER_STEP = 16_384  # rows that are processed without I/O before a statement returns to the event loop
BATCH_WORK = 32  # the overhead of a batch, in rows
STATEMENT_CACHE_SIZE = 512
PLAN_CACHE_SIZE = 512
LONG_STATEMENT_CHARS = 4_096
TREE_BYTES_PER_CHAR = 100  # the memory of a syntax tree or a plan, for each character of its statement
CACHES_BYTES_MAX = 96 << 20  # all cached syntax trees and plans of a process
BATCH_ROWS = 1_024  # rows per batch, unless an operator passes on a whole scan page
COLUMN_ROWS_MIN = 16  # From this many rows on, a batch is encoded by columns.
PAGE_ROWS_MAX = 1 << 20  # The growing limit of a scan with LIMIT stops here, which allows the full read-ahead.
LOOKUP_KEYS = 256  # keys per batched lookup
LOOKUP_SPANS = 64  # spans that a scan or a lookup join reads concurrently
FEW_LOOKUPS = 32  # So many keys are looked up even in a small table, which keeps the read set narrow.
SHORT_SPAN_ROWS = 256  # the first page of each of those spans
SUBQUERY_RUNS = 32  # runs of a correlated subquery that share their round trips
LOOKUP_CACHE_SIZE = 50_000  # unique keys whose rows a lookup join caches
SPANS_MAX = 1_000  # spans per scan
# Most values of a subquery that are looked up by key. Beyond that the table is scanned, since it may have fewer rows.
KEYS_MAX = 16_000
EXPLAIN_SPANS_MAX = 64  # spans per scan whose ranges EXPLAIN looks up
EXPLAIN_RANGES_MAX = 8  # range ids that EXPLAIN prints per scan
ROW_OVERHEAD_BYTES = 120  # memory of a row, excluding its values
WRITE_OVERHEAD_BYTES = 400  # memory of a buffered write until its commit has ended, excluding its value
HASH_ENTRY_BYTES = 150  # memory of the key and the list that a hash table adds to a row

OPEN_BRACKETS = ("(", "[", "{")
CLOSE_BRACKETS = (")", "]", "}")
UNARY_OPERATORS = ("-", "+", "~", "NOT")


def statement_too_long() -> SqlError:
    """Return the error for a statement that exceeds `STATEMENT_BYTES_MAX`."""
    return SqlError(
        "54000",
        f"statement is longer than the limit of {STATEMENT_BYTES_MAX} bytes",
        hint="pass large values as parameters, and load many rows with several INSERTs, executemany or .import",
    )


def check_text(text: str) -> None:
    """Raise 54000 if the text is too long, or 42601 if it cannot be encoded as UTF-8."""
    try:
        if len(text) > STATEMENT_BYTES_MAX or len(text.encode()) > STATEMENT_BYTES_MAX:
            raise statement_too_long()
    except UnicodeEncodeError as error:
        raise SqlError("42601", "statement contains invalid UTF-8 or an unpaired surrogate", error.start) from None


def check_tokens(tokens: Iterable[tuple[str, bool, int]]) -> None:
    """Raise 54000 if there are too many tokens, or 54001 if they nest too deeply.

    Each token is a tuple of its upper-case text, whether it is a type or function keyword, and its offset. Tokens do
    not tell a sign from a binary operator, so signs are counted apart from brackets.
    """
    depth: list[bool] = []  # for each open bracket, whether it follows a type name
    types = unary_count = 0
    after_type = False
    for count, (text, is_type, offset) in enumerate(tokens, 1):
        if count > TOKENS_MAX:
            raise SqlError("54000", f"statement has more than {TOKENS_MAX} tokens", offset, "pass values as parameters")
        unary_count = unary_count + 1 if text in UNARY_OPERATORS else 0
        if text in OPEN_BRACKETS or text == "CASE":
            depth.append(after_type)
            types += after_type
        elif (text in CLOSE_BRACKETS or text == "END") and depth:
            types -= depth.pop()
        if len(depth) > DEPTH_MAX or unary_count > DEPTH_MAX:
            raise SqlError("54001", f"statement is nested more than {DEPTH_MAX} levels deep", offset)
        if types > TYPE_DEPTH_MAX:
            raise SqlError("54001", f"type names are nested more than {TYPE_DEPTH_MAX} levels deep", offset)
        after_type = is_type
