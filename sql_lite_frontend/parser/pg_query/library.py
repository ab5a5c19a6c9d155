"""The call of libpg_query, which is PostgreSQL's grammar as a C library. No other module imports pgparse.

The library serializes its tree recursively and does not check its stack, so a chain such as `1+1+…` can crash the
process. A short text cannot nest deeply enough for that. A long one is first checked against the limits, and then
parsed in a thread whose stack holds the deepest tree that its tokens could form. A stack counts against a limit on the
process's memory even if it is not used, so a new one is no larger than that.

Each thread that calls the library also uses up a pthread key for good. A process has 1,024 of them on Linux, and
OpenSSL cannot start without any. The parser's threads are therefore reused, and only some other threads call it.
"""

import ctypes
import json
import re
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from itertools import count

from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import Threads, allow_pause, paced
from argosy.sql.base.rows import Value
from argosy.sql.parser.pg_query.nodes import Node
from argosy.sql.parser.pg_query.scanner import check_script, check_tokens, too_deep

try:
    import pgparse
except ImportError as error:
    message = "PostgreSQL's dialect requires pgparse: run pip install '.[postgres]' in a clone of Argosy"
    raise ImportError(message) from error

SHORT_TEXT_CHARS = 2_000  # A character can take 170 bytes of stack.
THREAD_TEXT_CHARS = 500  # the same outside the main thread, where a stack may have only 128 KiB
BASE_STACK_MEBIBYTES, STACK_MEBIBYTES_MAX = 8, 512  # The base covers the nesting of brackets.
LEVELS_PER_MEBIBYTE = 1_000
LONG_TEXT_CHARS = 16 << 10  # The tree of a longer text is built and freed in parts.
FREED_NODES = 1_024  # at once
THREADS_MAX = 2  # for the long texts, and as many for the others
KEPT_STACK_BYTES = 32 << 20
CALLING_THREADS_MAX = 128
TREE_DEPTH_MAX = 2_500  # Each operator of a chain takes two levels.

_JSON_TOKEN = re.compile(rb'"(?>[^"\\]++|\\.)*+"|[][{}]|[-+.\w]++')
_PURPOSE = "parse a statement of this length"
_THREADS = Threads("argosy-parser", THREADS_MAX, _PURPOSE, KEPT_STACK_BYTES)
_LONG_THREADS = Threads("argosy-parser", THREADS_MAX, _PURPOSE, KEPT_STACK_BYTES)
_thread_numbers = count()


class _Caller(threading.local):
    """The state of each thread that parses."""

    def __init__(self) -> None:
        chars = SHORT_TEXT_CHARS if threading.get_ident() == threading.main_thread().ident else THREAD_TEXT_CHARS
        self.inline_chars = chars if next(_thread_numbers) < CALLING_THREADS_MAX else -1


_caller = _Caller()


class _ParseResult(ctypes.Structure):
    """libpg_query's PgQueryParseResult."""

    _fields_ = (("tree", ctypes.c_char_p), ("stderr", ctypes.c_void_p), ("error", ctypes.c_void_p))


@contextmanager
def parse_tree(text: str) -> Iterator[list[Node]]:
    """Lend a node with `stmt`, `stmt_location` and `stmt_len` for each statement. Its offsets count bytes.

    Raises SqlError if the text exceeds a limit or has a syntax error.
    """
    nodes: list[Node] = []  # children first
    try:
        statements = _parse(text, nodes)
    except pgparse.PGQueryError as error:
        raise _grammar_error(str(error.message), error.position - 1) from None
    except RecursionError:
        raise too_deep() from None
    except UnicodeError:
        raise SqlError("22021", "the escapes in a string do not form valid UTF-8") from None
    yield statements
    statements.clear()
    while nodes:  # Dropping the root alone would free a million nodes without a pause.
        allow_pause()
        del nodes[-FREED_NODES:]


def _parse(text: str, nodes: list[Node]) -> list[Node]:
    check_script(text)
    parse: Callable[[], list[Node]] = partial(pgparse.parse, text)
    if len(text) <= _caller.inline_chars:
        with suppress(RecursionError):
            return parse()
    levels = check_tokens(text) if len(text) > SHORT_TEXT_CHARS else 0
    stack_bytes = min(BASE_STACK_MEBIBYTES + levels // LEVELS_PER_MEBIBYTE, STACK_MEBIBYTES_MAX) << 20
    if len(text) <= LONG_TEXT_CHARS:
        with suppress(RecursionError):
            return _THREADS.call(parse, stack_bytes)
    document = _LONG_THREADS.call(partial(_tree_as_json, text), stack_bytes)
    if document is None:
        return _LONG_THREADS.call(parse, stack_bytes)

    def note(node: Node) -> Node:  # The decoder can pause only in a call of Python code.
        allow_pause()
        nodes.append(node)
        return node

    # Python's decoder accepts any depth that fits the stack. `larg` links a chain of set operations or joins.
    if document.count(b'"larg"') <= TREE_DEPTH_MAX:
        with suppress(RecursionError):
            return list(json.loads(document, object_hook=note)["stmts"])
    return list(_decode_deep(document, note)["stmts"])


def _decode_deep(document: bytes, note: Callable[[Node], Node]) -> Value:
    """Decode valid JSON without recursion."""
    open_containers: list[list[Value]] = [[]]  # The keys and values of an object alternate.
    for token in paced(_JSON_TOKEN.finditer(document)):
        if token[0] in b"[{":
            open_containers.append([])
        elif token[0] in b"]}":
            items = open_containers.pop()
            is_object = token[0] == b"}"
            open_containers[-1].append(note(dict(zip(items[::2], items[1::2], strict=True))) if is_object else items)
        else:
            open_containers[-1].append(json.loads(token[0]))
        if len(open_containers) > TREE_DEPTH_MAX:
            raise too_deep()
    return open_containers[0][0]


def _tree_as_json(text: str) -> bytes | None:
    """Call the grammar directly, because pgparse would decode its output in one call that holds the GIL.

    Returns None for a syntax error, or if this build of pgparse hides the library's functions.
    """
    library = ctypes.CDLL(pgparse.__file__)
    if not hasattr(library, "pg_query_parse"):
        return None
    library.pg_query_parse.restype = _ParseResult
    result = library.pg_query_parse(text.encode())
    try:
        return None if result.error else bytes(result.tree)
    finally:
        library.pg_query_free_parse_result(result)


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
