"""Bound expressions as Python functions: a syntax tree is built node by node, compiled once, and called for a batch.

No text is ever compiled: names in the tree are made here, values stand in it as constants or in the function's own
namespace. Three questions are asked of an expression: its value, whether it is true, whether it is false; so a
condition needs no third value. Does not own how rows are taken apart (sql_lite_frontend/storage/row_decoder.py).
Read next: sql_lite_frontend/storage/row_decoder.py.
"""

import ast
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from operator import itemgetter
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, Parameter

Rows = list[tuple[Any, ...]]
ParamRows = Sequence[tuple[Any, ...]]  # rows of parameters
BatchFunction = Callable[[Rows, Sequence[Any]], Any]

COMPARISON_OPS = {"=": ast.Eq, "<>": ast.NotEq, "<": ast.Lt, "<=": ast.LtE, ">": ast.Gt, ">=": ast.GtE}
LITERAL_TYPES = (int, float, str, bytes, bool, type(None))
ROWS_VAR, ROW_VAR, PARAMS_VAR = "rows", "row", "given"


def load(name: str) -> ast.expr:
    """A name's value."""
    return ast.Name(name, ast.Load())


def call(function: str | ast.expr, *arguments: ast.expr) -> ast.expr:
    """A call."""
    return ast.Call(load(function) if isinstance(function, str) else function, list(arguments), [])


def subscript(container: ast.expr, position: int) -> ast.expr:
    """`of[place]`."""
    return ast.Subscript(container, ast.Constant(position), ast.Load())


def is_none(value: ast.expr, negated: bool = False) -> ast.expr:
    """`what is None`, or is not; of a constant Python warns, so it is answered here."""
    if isinstance(value, ast.Constant):
        return ast.Constant((value.value is None) is not negated)
    return ast.Compare(value, [ast.IsNot() if negated else ast.Is()], [ast.Constant(None)])


def _and(parts: list[ast.expr]) -> ast.expr:
    return parts[0] if len(parts) == 1 else ast.BoolOp(ast.And(), parts)


def _or(parts: list[ast.expr]) -> ast.expr:
    return parts[0] if len(parts) == 1 else ast.BoolOp(ast.Or(), parts)


@dataclass(frozen=True, slots=True)
class InSet:
    """What a subquery of IN gave: its values, and whether NULL was one of them."""

    values: frozenset[Any]
    has_null: bool


def unwrap_subquery_result(result: Any) -> Any:
    """A subquery's value. Raises the error that it gave instead."""
    if isinstance(result, SqlError):
        raise result
    return result


def in_subquery(value: Any, result: InSet | SqlError) -> bool | None:
    """value IN (SELECT …): a third truth value where a NULL may hide it."""
    some: InSet = unwrap_subquery_result(result)
    if value is not None and value in some.values:
        return True
    return None if some.has_null or (value is None and some.values) else False


SUBQUERY_FUNCTIONS: dict[str, Callable[..., Any]] = {"answer": unwrap_subquery_result, "among": in_subquery}


class CodeGenerator:
    """One function in the making: where its fields are, and what it needs beside them."""

    def __init__(self, field_refs: Mapping[Field, ast.expr]) -> None:
        self._field_refs = field_refs
        self._count = 0
        self.namespace: dict[str, Any] = {"__builtins__": {}}

    def add_global(self, value: Any) -> str:
        """A name for an object that the function uses."""
        self._count += 1
        name = f"k{self._count}"
        self.namespace[name] = value
        return name

    def new_temp(self) -> str:
        """A name for a value in between."""
        self._count += 1
        return f"t{self._count}"

    # -- values ----------------------------------------------------------------------------------------------------

    def value(self, expr: Expression) -> ast.expr:
        """Its value."""
        match expr:
            case Field():
                return self._field_refs[expr]
            case Parameter(position):
                return subscript(load(PARAMS_VAR), position)
            case Constant(value):
                return ast.Constant(value) if type(value) in LITERAL_TYPES else load(self.add_global(value))
        if expr.function is not None:
            return self._strict(expr)
        match expr.name:
            case "case":
                return self._case(expr)
            case "coalesce":
                return self._coalesce(expr.arguments)
            case "answer" | "among":
                return call(self.add_global(SUBQUERY_FUNCTIONS[expr.name]), *map(self.value, expr.arguments))
            case "and" | "or" if expr.nullable:
                return self._three_valued_logic(expr)
            case "not" if expr.nullable:
                part, test = self._null_checked(expr.arguments[0])
                return ast.IfExp(test, ast.UnaryOp(ast.Not(), part), ast.Constant(None))
            case name if name in COMPARISON_OPS and expr.nullable:
                (left, right), tests = self._all_null_checked(expr.arguments)
                return ast.IfExp(tests, ast.Compare(left, [COMPARISON_OPS[name]()], [right]), ast.Constant(None))
        return self.is_true(expr)

    def _three_valued_logic(self, expr: Operation) -> ast.expr:
        """AND or OR with three truth values. What stands behind the part that decides is not looked at."""
        decides = expr.name == "or"
        goes_on, combined = (ast.Is(), ast.Or()) if decides else (ast.IsNot(), ast.And())
        names = [self.new_temp() for _ in expr.arguments]
        parts: list[ast.expr] = [
            ast.Compare(self._assign(name, each), [goes_on], [ast.Constant(decides)])
            for name, each in zip(names, expr.arguments, strict=True)
        ]
        unknown = _or([is_none(load(name)) for name in names])
        return ast.BoolOp(combined, [*parts, ast.IfExp(unknown, ast.Constant(None), ast.Constant(not decides))])

    def _assign(self, name: str, expr: Expression) -> ast.expr:
        """Its value, which has this name from then on."""
        return ast.NamedExpr(ast.Name(name, ast.Store()), self.value(expr))

    def _null_checked(self, expr: Expression) -> tuple[ast.expr, ast.expr]:
        """An expression that may be NULL: how to read it after the test that it is not."""
        made = self.value(expr)
        if isinstance(made, ast.Name | ast.Constant):
            return made, is_none(made, negated=True)
        name = self.new_temp()
        return load(name), is_none(ast.NamedExpr(ast.Name(name, ast.Store()), made), negated=True)

    def _all_null_checked(self, exprs: Sequence[Expression]) -> tuple[list[ast.expr], ast.expr]:
        """Several, and the test that none is NULL."""
        tests: list[ast.expr] = []
        reads: list[ast.expr] = []
        for each in exprs:
            if each.nullable:
                read, test = self._null_checked(each)
                tests.append(test)
            else:
                read = self.value(each)
            reads.append(read)
        return reads, _and(tests) if tests else ast.Constant(True)

    def _strict(self, expr: Operation) -> ast.expr:
        arguments = expr.arguments[:1] if expr.name == "in" else expr.arguments
        reads, test = self._all_null_checked(arguments)
        made = call(self.add_global(expr.function), *reads)
        return ast.IfExp(test, made, ast.Constant(None)) if expr.nullable else made

    def _case(self, expr: Operation) -> ast.expr:
        """What stands behind the first condition that holds. Python reads no thousand ifs inside of each other."""
        name = self.new_temp()
        found = [
            _and([self.is_true(condition), ast.Compare(self._assign(name, value), [ast.Is()], [load(name)])])
            for condition, value in zip(expr.arguments[:-1:2], expr.arguments[1::2], strict=True)
        ]
        return ast.IfExp(_or(found), load(name), self.value(expr.arguments[-1]))

    def _coalesce(self, parts: tuple[Expression, ...]) -> ast.expr:
        *firsts, last = parts
        if not firsts:
            return self.value(last)
        name = self.new_temp()
        found = _or([is_none(self._assign(name, each), negated=True) for each in firsts])
        return ast.IfExp(found, load(name), self.value(last))

    # -- conditions ------------------------------------------------------------------------------------------------

    def is_true(self, expr: Expression) -> ast.expr:
        """Is it true? NULL is not."""
        if not isinstance(expr, Operation) or expr.function is not None:
            return self.value(expr)
        match expr.name:
            case "and":
                return _and([self.is_true(each) for each in expr.arguments])
            case "or":
                return _or([self.is_true(each) for each in expr.arguments])
            case "not":
                return self.is_false(expr.arguments[0])
            case "is_null":
                return is_none(self.value(expr.arguments[0]))
            case "is_true":
                return self._is(expr, True)
            case "is_false":
                return self._is(expr, False)
            case "distinct_from":
                return ast.Compare(self.value(expr.arguments[0]), [ast.NotEq()], [self.value(expr.arguments[1])])
            case name if name in COMPARISON_OPS:
                return self._comparison(expr, negated=False)
        return self.value(expr)

    def _is(self, expr: Operation, expected: bool) -> ast.expr:
        return ast.Compare(self.value(expr.arguments[0]), [ast.Is()], [ast.Constant(expected)])

    def _comparison(self, expr: Operation, negated: bool) -> ast.expr:
        (left, right), test = self._all_null_checked(expr.arguments)
        made: ast.expr = ast.Compare(left, [COMPARISON_OPS[expr.name]()], [right])
        if negated:
            made = ast.UnaryOp(ast.Not(), made)
        return _and([test, made]) if expr.nullable else made

    def is_false(self, expr: Expression) -> ast.expr:
        """Is it false? NULL is not."""
        if isinstance(expr, Operation) and expr.function is None:
            match expr.name:
                case "and":
                    return _or([self.is_false(each) for each in expr.arguments])
                case "or":
                    return _and([self.is_false(each) for each in expr.arguments])
                case "not":
                    return self.is_true(expr.arguments[0])
                case "is_null" | "is_true" | "is_false" | "distinct_from":
                    return ast.UnaryOp(ast.Not(), self.is_true(expr))
                case name if name in COMPARISON_OPS:
                    return self._comparison(expr, negated=True)
        return ast.Compare(self.value(expr), [ast.Is()], [ast.Constant(False)])

    # -- functions -------------------------------------------------------------------------------------------------

    def compile_function(self, arguments: Sequence[str], body: list[ast.stmt]) -> Callable[..., Any]:
        """The function of these statements."""
        made = ast.FunctionDef(
            name="run",
            args=ast.arguments([], [ast.arg(name) for name in arguments], None, [], [], None, []),
            body=body,
            decorator_list=[],
        )
        module = ast.fix_missing_locations(ast.Module([made], []))
        exec(compile(module, "<plan>", "exec"), self.namespace)
        function: Callable[..., Any] = self.namespace["run"]
        return function


def row_codegen(fields: Sequence[Field]) -> CodeGenerator:
    """Code over rows with these fields."""
    return CodeGenerator({field: subscript(load(ROW_VAR), position) for position, field in enumerate(fields)})


def _compile_comprehension(codegen: CodeGenerator, element: ast.expr, condition: ast.expr | None) -> Callable[..., Any]:
    each = ast.comprehension(
        ast.Name(ROW_VAR, ast.Store()), load(ROWS_VAR), [] if condition is None else [condition], 0
    )
    return codegen.compile_function((ROWS_VAR, PARAMS_VAR), [ast.Return(ast.ListComp(element, [each]))])


def compile_projection(expressions: Sequence[Expression], fields: Sequence[Field]) -> BatchFunction:
    """(rows, parameters) -> for each row the tuple of the expressions' values."""
    codegen = row_codegen(fields)
    return _compile_comprehension(codegen, ast.Tuple([codegen.value(each) for each in expressions], ast.Load()), None)


def compile_filter(condition: Expression, fields: Sequence[Field]) -> BatchFunction:
    """(rows, parameters) -> the rows for which the condition is true."""
    codegen = row_codegen(fields)
    return _compile_comprehension(codegen, load(ROW_VAR), codegen.is_true(condition))


def compile_non_null_values(expression: Expression, fields: Sequence[Field]) -> BatchFunction:
    """(rows, parameters) -> the expression's values that are not NULL."""
    codegen = row_codegen(fields)
    if not expression.nullable:
        return _compile_comprehension(codegen, codegen.value(expression), None)
    read, test = codegen._null_checked(expression)
    return _compile_comprehension(codegen, read, test)


def compile_bulk_row(expressions: Sequence[Expression]) -> Callable[[ParamRows], Rows]:
    """(rows of parameters) -> for each the tuple of the values of expressions without fields."""
    codegen = row_codegen(())
    made = ast.Tuple([codegen.value(each) for each in expressions], ast.Load())
    each = ast.comprehension(ast.Name(PARAMS_VAR, ast.Store()), load(ROWS_VAR), [], 0)
    return codegen.compile_function((ROWS_VAR,), [ast.Return(ast.ListComp(made, [each]))])


def compile_values(rows: Sequence[Sequence[Expression]]) -> Callable[[Sequence[Any]], Rows]:
    """(parameters) -> rows of the values of expressions without fields."""
    codegen = row_codegen(())
    made: list[ast.expr] = [ast.Tuple([codegen.value(each) for each in row], ast.Load()) for row in rows]
    return codegen.compile_function((PARAMS_VAR,), [ast.Return(ast.List(made, ast.Load()))])


def compile_scalar(expression: Expression) -> Callable[[Sequence[Any]], Any]:
    """(parameters) -> the value of an expression without fields."""
    if isinstance(expression, Parameter):
        return itemgetter(expression.position)
    codegen = row_codegen(())
    return codegen.compile_function((PARAMS_VAR,), [ast.Return(codegen.value(expression))])
