"""What a statement may cost: bytes, tokens and depth before it is parsed, rows and memory while it runs.

Owns every constant of the front end, and the check of tokens that stands before the parser. That parser tries a
bracket behind the name of a type in two ways, so its time doubles with each of them inside another; and it recurses.
Does not own the tokens themselves (sql_lite_frontend/parser/parser.py). Read next: sql_lite_frontend/parser/parser.py.
"""

from collections.abc import Iterable

from argosy.sql.base.errors import SqlError

STATEMENT_BYTES_MAX = 1 << 20
TOKENS_MAX = 50_000
DEPTH_MAX = 24  # brackets, CASE, and signs in a row, inside each other
TYPE_DEPTH_MAX = 3  # brackets behind the name of a type, inside each other
# times that the parser goes back, for each word and sign of a text; 8 are known to be needed
BACKTRACKS_PER_TOKEN_MAX = 50
EXPRESSION_DEPTH_MAX = 120  # an expression's tree: a + b + c is one deeper than a + b
EXPRESSION_NODES_MAX = 100_000  # expressions of a statement
COLUMNS_MAX = 256  # of a table or a result
INDEXES_MAX = 32  # of a table
NAME_BYTES_MAX = 64
JOINS_MAX = 16
QUERIES_MAX = 64  # of a statement; one that WITH names counts again wherever it is used
QUERY_DEPTH_MAX = 16  # queries inside each other
PARAMETERS_MAX = 10_000
OPERATOR_MEMORY_MAX = 256 << 20  # estimated, of what one sort, group, distinct or hash table holds
STATEMENT_CACHE_SIZE = 512
PLAN_CACHE_SIZE = 512
BATCH_ROWS = 1_024  # rows that operators hand on at once, where not a whole page
LOOKUP_KEYS = 256  # keys that one lookup asks for at once
LOOKUP_SPANS = 64  # spans that one lookup of a join asks for at once
LOOKUP_ROWS = 1_000  # of a join's left side, for which right rows are looked up where their table could be read as well
LOOKUP_CACHE_SIZE = 50_000  # rows that a join has looked up by whole keys
SPANS_MAX = 1_000  # parts of a table that one scan reads
KEYS_MAX = 16_000  # of a subquery that are looked up; for more the table is read, which may be smaller than they are
EXPLAIN_SPANS_MAX = 64  # of them EXPLAIN looks for the ranges
EXPLAIN_RANGES_MAX = 8  # by EXPLAIN, for each scan
ROW_OVERHEAD_BYTES = 120  # of a row in memory, beside text and bytes

OPEN_BRACKETS = ("(", "[", "{")
CLOSE_BRACKETS = (")", "]", "}")
UNARY_OPERATORS = ("-", "+", "~", "NOT")


def check_text(text: str) -> None:
    """Raises 54000, and 42601 for letters that no value can hold."""
    try:
        if len(text) > STATEMENT_BYTES_MAX or len(text.encode()) > STATEMENT_BYTES_MAX:
            raise SqlError("54000", f"a statement has at most {STATEMENT_BYTES_MAX} bytes", hint="use parameters")
    except UnicodeEncodeError as error:
        raise SqlError("42601", "half of a surrogate pair, or bytes that were not UTF-8", error.start) from None


def check_tokens(tokens: Iterable[tuple[str, bool, int]]) -> None:
    """Tokens are (upper text, is it a type's or similar name, offset). Raises 54000 or 54001."""
    depth: list[bool] = []  # of each open bracket: does it stand behind a type's name?
    types = unary_count = 0
    after_type = False
    for count, (text, is_type, offset) in enumerate(tokens, 1):
        if count > TOKENS_MAX:
            raise SqlError("54000", f"a statement has at most {TOKENS_MAX} words and signs", offset, "use parameters")
        unary_count = unary_count + 1 if text in UNARY_OPERATORS else 0
        if text in OPEN_BRACKETS or text == "CASE":
            depth.append(after_type)
            types += after_type
        elif (text in CLOSE_BRACKETS or text == "END") and depth:
            types -= depth.pop()
        if len(depth) + unary_count > DEPTH_MAX:
            raise SqlError("54001", f"nested more than {DEPTH_MAX} deep", offset)
        if types > TYPE_DEPTH_MAX:
            raise SqlError("54001", f"names of types nested more than {TYPE_DEPTH_MAX} deep", offset)
        after_type = is_type
