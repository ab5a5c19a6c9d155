"""The call of libpg_query, which is PostgreSQL's grammar as a C library. No other module imports pgparse.

The library serializes its tree recursively and does not check its stack, so a chain such as `1+1+…` can crash the
process. A short text cannot nest deeply enough for that. A long one is first checked against the limits, and then
parsed in a thread whose stack holds the deepest tree that its tokens could form. A stack counts against a limit on the
process's memory even if it is not used, so it is no larger than that.
"""

import threading

from argosy.sql.base.errors import SqlError
from argosy.sql.parser.pg_query.nodes import Node
from argosy.sql.parser.pg_query.scanner import check_script, check_tokens, too_deep

try:
    import pgparse
except ImportError as error:
    message = "PostgreSQL's dialect requires pgparse: run pip install '.[postgres]' in a clone of Argosy"
    raise ImportError(message) from error

SHORT_TEXT_CHARS = 2_000  # needs less than the 512 KiB of stack that a thread has on macOS
BASE_STACK_MEBIBYTES, STACK_MEBIBYTES_MAX = 8, 512  # The base covers the nesting of brackets.
LEVELS_PER_MEBIBYTE = 1_000

_stack_size_lock = threading.Lock()  # The size for new threads is a setting of the process.


def parse_tree(text: str) -> list[Node]:
    """Return a node with `stmt`, `stmt_location` and `stmt_len` for each statement. Its offsets count bytes.

    Raises SqlError if the text exceeds a limit or has a syntax error.
    """
    check_script(text)
    if len(text) <= SHORT_TEXT_CHARS:
        return _parse(text)
    mebibytes = min(BASE_STACK_MEBIBYTES + check_tokens(text) // LEVELS_PER_MEBIBYTE, STACK_MEBIBYTES_MAX)
    outcome: list[list[Node] | Exception] = []

    def run() -> None:
        try:
            outcome.append(_parse(text))
        except Exception as error:
            outcome.append(error)

    thread = threading.Thread(target=run, name="argosy-parser", daemon=True)
    with _stack_size_lock:
        previous = threading.stack_size(mebibytes << 20)
        try:
            thread.start()
        except RuntimeError:
            raise SqlError("53200", "not enough memory to parse a statement of this length") from None
        finally:
            threading.stack_size(previous)
    thread.join()
    result = outcome.pop()
    if isinstance(result, Exception):
        raise result
    return result


def _parse(text: str) -> list[Node]:
    try:
        statements: list[Node] = pgparse.parse(text)
    except pgparse.PGQueryError as error:
        raise _grammar_error(str(error.message), error.position - 1) from None
    except RecursionError:
        raise too_deep() from None
    except UnicodeError:
        raise SqlError("22021", "the escapes in a string do not form valid UTF-8") from None
    return statements


def _grammar_error(message: str, offset: int) -> SqlError:
    """Return the error for a message of the grammar. The library drops the SQLSTATE, so the wording decides it."""
    if message.startswith(("memory exhausted", "stack depth")):
        return too_deep()
    state = "42601"
    if message.startswith("invalid byte sequence"):
        state = "22021"
    elif message.startswith("frame "):
        state = "42P20"
    elif " at or near " not in message and message.endswith(("not implemented", "not yet implemented", "supported")):
        state = "0A000"
    return SqlError(state, message if len(message) <= 200 else f'{message[:200]}…"', offset)
