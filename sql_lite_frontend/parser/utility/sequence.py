"""Parsing of CREATE, ALTER and DROP SEQUENCE."""

from argosy.sql.base.datatypes.builtin.integers import INT4, SMALLINT
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN
from argosy.sql.parser import ast
lazy from argosy.sql.parser.tokens import TokenReader

# Maps the phrases that a number follows to their options. Longer phrases come first.
NUMBER_OPTIONS = {
    "INCREMENT BY": "increment",
    "INCREMENT": "increment",
    "MINVALUE": "minimum",
    "MAXVALUE": "maximum",
    "START WITH": "start",
    "START": "start",
    "CACHE": "cache",
    "RESTART WITH": "restart",
}
FIXED_OPTIONS: dict[str, tuple[str, Value]] = {
    "NO MINVALUE": ("minimum", None),
    "NO MAXVALUE": ("maximum", None),
    "NO CYCLE": ("cycle", False),
    "CYCLE": ("cycle", True),
    "OWNED BY NONE": ("owner", None),
    **dict.fromkeys(("AS SMALLINT", "AS INT2"), ("declared", SMALLINT)),
    **dict.fromkeys(("AS INTEGER", "AS INT", "AS INT4"), ("declared", INT4)),
    **dict.fromkeys(("AS BIGINT", "AS INT8"), ("declared", None)),
}


def parse_sequence_statement(reader: TokenReader) -> ast.CreateSequence | ast.AlterSequence | ast.DropSequence | None:
    """Parse a statement about a sequence, or return None if it is another."""
    statement: ast.CreateSequence | ast.AlterSequence | ast.DropSequence
    if reader.accept_any("CREATE SEQUENCE", "CREATE UNLOGGED SEQUENCE"):
        if_not_exists = reader.accept("IF", "NOT", "EXISTS")
        statement = ast.CreateSequence(reader.table_name(), read_sequence_options(reader), if_not_exists)
    elif reader.accept("ALTER", "SEQUENCE"):
        statement = _alter_sequence(reader)
    elif reader.accept("DROP", "SEQUENCE"):
        if_exists = reader.accept("IF", "EXISTS")
        names = reader.separated(reader.table_name)
        statement = ast.DropSequence(names, if_exists, reader.accept_any("CASCADE", "RESTRICT") == "CASCADE")
    else:
        return None
    reader.expect_end()
    return statement


def _alter_sequence(reader: TokenReader) -> ast.AlterSequence:
    if_exists, name = reader.accept("IF", "EXISTS"), reader.table_name()
    if reader.accept("OWNER", "TO"):  # Argosy has no roles.
        reader.name()
        return ast.AlterSequence(name, (), if_exists)
    if reader.accept("RENAME", "TO"):
        return ast.AlterSequence(name, (("name", reader.name()),), if_exists)
    options = read_sequence_options(reader)
    if not options:
        raise reader.error("expected a sequence option")
    return ast.AlterSequence(name, options, if_exists)


def read_sequence_options(reader: TokenReader) -> ast.SequenceOptions:
    """Read as many sequence options as follow."""
    options: dict[str, Value] = {}
    while True:
        location, option = reader.location, _read_option(reader)
        if option is None:
            return tuple(options.items())
        if option[0] in options:
            raise SqlError("42601", "a sequence option appears more than once", location)
        options[option[0]] = option[1]


def _read_option(reader: TokenReader) -> tuple[str, Value] | None:
    if phrase := reader.accept_any(*FIXED_OPTIONS):
        return FIXED_OPTIONS[phrase]
    if phrase := reader.accept_any(*NUMBER_OPTIONS):
        return NUMBER_OPTIONS[phrase], _number(reader)
    if reader.accept("RESTART"):
        return "restart", _number(reader) if reader.peek().isdigit() or reader.peek() in ("-", "+") else None
    if reader.accept("SEQUENCE", "NAME"):
        return "name", reader.table_name().name
    if reader.accept("OWNED", "BY"):
        is_qualified = reader.peek(1) == reader.peek(3) == "."
        table = reader.table_name().name if is_qualified else reader.name()
        reader.expect(".")
        location = reader.location
        return "owner", ast.Column(table, reader.name(), location)
    return None


def _number(reader: TokenReader) -> int:
    location, number = reader.location, reader.integer()
    if not INTEGER_MIN <= number <= INTEGER_MAX:
        raise SqlError("22003", f"{number} is out of range for a sequence", location)
    return number
