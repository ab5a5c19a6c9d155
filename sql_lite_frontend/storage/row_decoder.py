"""Generated functions that decode stored rows into tuples and filter them.

A decoder first decodes the columns that the condition needs, and decodes the others only if the condition holds. The
format is defined in sql_lite_frontend/storage/row_encoding.py.
"""

import ast
from collections.abc import Callable, Sequence
from functools import cache, lru_cache
from itertools import groupby

from argosy.sql.base.floats import NAN
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.compiler import PARAMS_VAR, ROWS_VAR, CodeGenerator, call, load, pause_check
from argosy.sql.expression.nodes import Constant, Expression, Field
from argosy.sql.storage.row_encoding import FIRST_VERSION_BYTE, FIXED_WIDTH_CODES, VALUE_DECODERS, RowLayout, row_layout

VALUE_VAR, NULLS_VAR, HEADER_VAR, OUT_VAR = "value", "nulls", "head", "out"
KeyValues = list[tuple[bytes, bytes]]
RowDecoder = Callable[[KeyValues, Sequence[Value]], list[Row]]


@lru_cache(4_096)
def null_bitmap(header: bytes, version_byte: int) -> int:
    """Return the NULL bitmap of a row header, with one bit per column."""
    assert header[0] == version_byte, f"row has format {header[0]}, which its table does not describe"
    return int.from_bytes(header[1:], "little")


def compile_decoder(layout: RowLayout, fields: Sequence[Field], condition: Expression | None) -> RowDecoder:
    """Compile a function of (key-value pairs, params) that returns `fields` of each row that satisfies `condition`."""
    if not layout.older:
        return _compile_version(layout, 0, fields, condition)

    @cache
    def decoder(version_byte: int) -> RowDecoder:
        return _compile_version(layout, version_byte - FIRST_VERSION_BYTE, fields, condition)

    def decode(pairs: KeyValues, params: Sequence[Value]) -> list[Row]:
        rows = []
        for version_byte, run in groupby(pairs, lambda pair: pair[1][0]):
            rows += decoder(version_byte)(list(run), params)
        return rows

    return decode


def encode_constant(kind: Type, value: Value) -> bytes:
    """Encode a value for a descriptor, as a one-column row. NULL is empty."""
    return b"" if value is None else _constant_layout(kind).encode((value,))


def decode_constant(kind: Type, stored: bytes) -> Value:
    """Decode the result of `encode_constant`."""
    if not stored:
        return None
    decode = compile_decoder(_constant_layout(kind), (Field("", kind, True, position=0),), None)
    return decode([(b"", stored)], ())[0][0]


def _constant_layout(kind: Type) -> RowLayout:
    return row_layout((kind,), (), () if kind in FIXED_WIDTH_CODES else (0,))


def _compile_version(
    current: RowLayout, version: int, fields: Sequence[Field], condition: Expression | None
) -> RowDecoder:
    """Compile the decoder for the rows of one layout version."""
    older = current.older[version] if version < len(current.older) else None
    layout = current if older is None else row_layout(older.types, current.older[:version])
    sources = range(len(current.types)) if older is None else older.sources
    condition_fields = list(nodes.referenced_fields(condition))
    all_fields = condition_fields + [each for each in fields if each not in condition_fields]
    positions = sorted({sources[each.position] for each in all_fields} - {-1})
    struct, parts = layout.unpacker(positions)
    codegen = CodeGenerator({each: load(f"c{each.position}") for each in all_fields})

    names: dict[int, str] = {0: HEADER_VAR}
    names |= {part: f"p{part}" for pair in parts.values() for part in pair if part > 0}
    unpack = ast.Assign(
        [ast.Tuple([ast.Name(names[part], ast.Store()) for part in sorted(names)], ast.Store())],
        call(codegen.add_global(struct.unpack_from), load(VALUE_VAR)),
    )
    no_nulls = ast.Compare(load(HEADER_VAR), [ast.Eq()], [ast.Constant(layout.no_nulls_header)])
    bitmap = call(codegen.add_global(null_bitmap), load(HEADER_VAR), ast.Constant(layout.no_nulls_header[0]))
    nulls = _assign(NULLS_VAR, ast.IfExp(no_nulls, ast.Constant(0), bitmap))
    body: list[ast.stmt] = [unpack, nulls]

    def read(columns: Sequence[Field]) -> None:
        for each in columns:
            source = sources[each.position]
            if older is not None and source < 0:
                code = codegen.value(Constant(decode_constant(each.type, older.missing[each.position]), each.type))
            else:
                code = _decode_column(codegen, layout, each, source, parts[source], names)
                if each.position in current.padded:
                    code = call(codegen.add_global(layout.with_padding), load(VALUE_VAR), ast.Constant(source), code)
            if each.position in current.restorers:
                code = call(codegen.add_global(current.restorers[each.position]), code)
            body.append(_assign(f"c{each.position}", code))

    read(condition_fields)
    if condition is not None:
        test = ast.UnaryOp(ast.Not(), codegen.is_true(condition))
        body.append(ast.If(test, [ast.Continue()], []))
    read(all_fields[len(condition_fields) :])
    row_code = ast.Tuple([load(f"c{each.position}") for each in fields], ast.Load())
    body.append(ast.Expr(call("append", row_code)))
    return _compile_loop(codegen, body)


def _compile_loop(codegen: CodeGenerator, body: list[ast.stmt]) -> RowDecoder:
    """Compile a function that runs `body` for each key-value pair and returns the rows that it appends."""
    target = ast.Tuple([ast.Name("key", ast.Store()), ast.Name(VALUE_VAR, ast.Store())], ast.Store())
    return codegen.compile_function(
        (ROWS_VAR, PARAMS_VAR),
        [
            _assign(OUT_VAR, ast.List([], ast.Load())),
            _assign("append", ast.Attribute(load(OUT_VAR), "append", ast.Load())),
            ast.For(target, load(ROWS_VAR), [ast.Expr(pause_check()), *body], []),
            ast.Return(load(OUT_VAR)),
        ],
    )


def _assign(name: str, value: ast.expr) -> ast.Assign:
    return ast.Assign([ast.Name(name, ast.Store())], value)


def _decode_column(
    codegen: CodeGenerator, layout: RowLayout, field: Field, position: int, part: tuple[int, int], names: dict[int, str]
) -> ast.expr:
    """Return code that computes a column's value from the unpacked parts of the row."""
    end, start = part
    if layout.is_variable_width(position):
        data = ast.Constant(layout.data_offset)
        lower = data if start < 0 else ast.BinOp(data, ast.Add(), load(names[start]))
        upper = ast.BinOp(ast.Constant(layout.data_offset), ast.Add(), load(names[end]))
        code: ast.expr = ast.Subscript(load(VALUE_VAR), ast.Slice(lower, upper), ast.Load())
    else:
        code = load(names[end])
    decode = VALUE_DECODERS.get(field.type)
    if decode is not None:
        code = call(codegen.add_global(decode), code)
    elif field.type is Type.REAL:
        code = ast.IfExp(ast.Compare(code, [ast.Eq()], [code]), code, load(codegen.add_global(NAN)))
    if not field.nullable:
        return code
    bit = ast.BinOp(load(NULLS_VAR), ast.BitAnd(), ast.Constant(1 << position))
    return ast.IfExp(bit, ast.Constant(None), code)
