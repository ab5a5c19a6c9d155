"""Finds unused code in the packages with vulture. Tests count as callers."""

from pathlib import Path

from vulture import Vulture

from argosy.sql.functions.session import SESSION_FUNCTIONS
from tests.tidy.sources import modules

CONFIDENCE = 60  # percent
# click, prompt_toolkit and pytest call functions with these decorators.
DECORATORS = ["@click.*", "@*.command", "@keys.*", "@pytest.fixture"]
DECORATORS += ["@form", "@cast_rule", "@set_function"]  # The binder finds such functions in its registries.

# Names that are used only from outside the project, with the reason.
OUTSIDE = {
    "__getattr__": "Python calls it for the lazily imported names of a module",
    "__instancecheck__": "`isinstance` calls it",
    "__dir__": "Python calls it for `dir(argosy)`",
    **dict.fromkeys(SESSION_FUNCTIONS, "the executor finds the method by the name in the function's entry"),
    "pytest_*": "pytest calls its hooks by their names",
    "types_boto3_s3": "only a quoted annotation names it",
    "CodeRunner": "only a quoted annotation names it",
    "list_commands": "click calls it",
    "format_commands": "click calls it",
    "serializable": "etcd's clients may send this field, and it changes nothing",
    **dict.fromkeys(("accepts_gateway_problems", "accepts_time_of_day"), "later fields depend on its position"),
    "start_clock": "trio calls it",
    "deadline_to_sleep_time": "trio calls it",
    "__class__": "assigning it changes an object's class",
    "MAX_CLOSED_STREAMS": "h2 reads it",
    "local_settings": "h2 reads it",
    "huffman": "a parameter of the hpack method that is overridden",
    "num_tickets": "the ssl module reads it",
    "HEX_STRINGS": "sqlglot's tokenizer reads it",
    "NESTED_TYPE_TOKENS": "sqlglot's parser reads it",
    "TYPE_LITERAL_PARSERS": "sqlglot's parser reads it",
    "_parse_factor_operand": "sqlglot's parser calls it",
    "_parse_types": "sqlglot's parser calls it",
    "_parse_interval": "sqlglot's parser calls it",
    "COMMANDS": "sqlglot's tokenizer reads it",
    "NO_PAREN_FUNCTIONS": "sqlglot's parser reads it",
    "CONSTRAINT_PARSERS": "sqlglot's parser reads it",
    "_parse_as_command": "sqlglot's parser calls it",
    "_parse_update": "sqlglot's parser calls it",
    "_parse_equality": "sqlglot's parser calls it",
    "_values_to_select": "sqlglot's parser calls it",
    "IS_PREDICATE_PRECEDENCE": "sqlglot's parser reads it",
    "INTERSECT_BINDS_*": "sqlglot's parser reads it",
    "include_trailing_comments": "sqlglot's parser passes it",
    **dict.fromkeys(("_selector", "_clock_resolution", "_process_events", "_write_to_self"), "asyncio's loop uses it"),
    "__signature__": "`inspect.signature` reads it",
    "connection_made": "asyncio calls it",
    "create_module": "the import system calls it",
    "connection_lost": "asyncio calls it",
    "data_received": "asyncio calls it",
    "executor": "asyncio passes it",
    "exc": "asyncio passes it",
    "readinto": "`io.BufferedReader` calls it",
    **dict.fromkeys(("prec", "Emin"), "the decimal module reads it"),
    **dict.fromkeys(("module_collection_mode", "hiddenimports", "pyinstaller_hooks"), "PyInstaller uses it"),
    **dict.fromkeys(("text_factory", "*cursor_factory", "prepare_threshold", "prepared_max"), "programs assign it"),
    "source_to_code": "importlib calls it",
    "COORDINATION_SPACE": "a reserved key space",
    "CheckpointLeases": "a command in old logs",
    "NameIntents": "a command in old logs",
    "RECORD_KIND": "a row kind whose position the storage format fixes",
}
# SQLAlchemy and Alembic use the classes in this package, and find their methods and attributes by name.
PLUGIN_PACKAGE = "argosy/sqlalchemy/"


def dead_code(root: Path) -> list[str]:
    """Find functions, classes, attributes and statements that nothing uses."""
    vulture = Vulture(ignore_names=[*OUTSIDE, "on_*"], ignore_decorators=DECORATORS)
    vulture.scavenge([str(path) for _, path in modules(root)])
    findings = []
    for item in vulture.get_unused_code(min_confidence=CONFIDENCE):
        name = Path(item.filename).resolve().relative_to(root.resolve()).as_posix()
        if name.startswith(PLUGIN_PACKAGE) and item.typ in ("class", "method", "attribute", "variable"):
            continue
        if not name.startswith("tests/") and not _is_empty_coroutine(Path(item.filename), item.first_lineno):
            findings.append(f"{name}:{item.first_lineno}: {item.message}")
    return findings


def _is_empty_coroutine(path: Path, line: int) -> bool:
    """Return whether the line is a lone `yield`, which after a `return` makes a function an empty coroutine."""
    return path.read_text(encoding="utf-8").splitlines()[line - 1].strip() == "yield"
