"""Compilation of bound expressions into Python functions that process a batch of rows per call.

Functions are built as Python syntax trees, never from source text. All names are generated here, and values appear only
as constants or in the function's private namespace.

An expression can be compiled in three ways: for its value, for whether it is true, and for whether it is false.
Conditions use the last two, which avoids three-valued logic at run time.
"""

import ast
from collections.abc import Callable, Mapping, Sequence
from operator import itemgetter

from argosy.sql.base.errors import SqlError
from argosy.sql.base.native_operators import native_operator
from argosy.sql.base.pausing import OVERDUE, allow_pause, paced
from argosy.sql.base.rows import Row, Rows, Value
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import (
    REPEATED_NODES_MAX,
    Constant,
    Expression,
    Field,
    Operation,
    Parameter,
    is_larger,
    referenced_fields,
    walk,
)
lazy from argosy.sql.expression.parts import as_part, in_parts, is_wide
lazy from argosy.sql.expression.value_lists import InSet as InSet
lazy from argosy.sql.expression.value_lists import as_value_list

ParamRows = Sequence[Row]  # one tuple of parameters per execution
BatchFunction = Callable[[Rows, Sequence[Value]], Value]

COMPARISON_OPS = {"=": ast.Eq, "<>": ast.NotEq, "<": ast.Lt, "<=": ast.LtE, ">": ast.Gt, ">=": ast.GtE}
LITERAL_TYPES = (int, float, str, bytes, bool, type(None))
SMALL_TYPES = (Type.BOOLEAN, Type.INTEGER, Type.REAL, Type.DATE, Type.TIMESTAMP, Type.TIMESTAMPTZ, Type.INTERVAL)
ROWS_VAR, ROW_VAR, PARAMS_VAR = "rows", "row", "given"
NATIVE_OPERATORS_MAX = 8  # of one function. Their code is longer than a call, and compiling it cannot pause.


def load(name: str) -> ast.expr:
    """Return the syntax tree that reads a variable."""
    return ast.Name(name, ast.Load())


def call(function: str | ast.expr, *arguments: ast.expr) -> ast.expr:
    """Return the syntax tree of a function call."""
    return ast.Call(load(function) if isinstance(function, str) else function, list(arguments), [])


def subscript(container: ast.expr, position: int) -> ast.expr:
    """Return the syntax tree of `container[position]`."""
    return ast.Subscript(container, ast.Constant(position), ast.Load())


def is_none(value: ast.expr, negated: bool = False) -> ast.expr:
    """Return the syntax tree of `value is None` or its negation. A constant is folded, since Python would warn."""
    if isinstance(value, ast.Constant):
        return ast.Constant((value.value is None) is not negated)
    return ast.Compare(value, [ast.IsNot() if negated else ast.Is()], [ast.Constant(None)])


def _and(parts: list[ast.expr]) -> ast.expr:
    return parts[0] if len(parts) == 1 else ast.BoolOp(ast.And(), parts)


def _or(parts: list[ast.expr]) -> ast.expr:
    return parts[0] if len(parts) == 1 else ast.BoolOp(ast.Or(), parts)


def _is_plain_read(code: ast.expr) -> bool:
    """Return whether code is a constant, a variable or a fixed item of one, and can therefore be repeated."""
    if isinstance(code, ast.Subscript):
        return isinstance(code.value, ast.Name) and isinstance(code.slice, ast.Constant)
    return isinstance(code, (ast.Name, ast.Constant))


def _set_locations(root: ast.AST) -> None:
    """Give each node a location. `ast.fix_missing_locations` cannot pause, and takes several calls for each node."""
    parts: list[object] = [root]
    for part in paced(parts):
        if isinstance(part, ast.AST):
            parts += [each for each in vars(part).values() if isinstance(each, (ast.AST, list))]
            vars(part).update(lineno=1, col_offset=0)
        elif isinstance(part, list):
            parts += part


def pause_check() -> ast.expr:
    """Return code that allows a pause, and whose value is false. It makes no call unless the turn has ended."""
    return _and([load("overdue"), call("allow_pause")])


def _for_each_row(name: str, *conditions: ast.expr) -> ast.comprehension:
    tests = [ast.UnaryOp(ast.Not(), pause_check()), *conditions]
    return ast.comprehension(ast.Name(name, ast.Store()), load(ROWS_VAR), tests, 0)


def unwrap_subquery_result[T](result: T | SqlError) -> T:
    """Return a subquery's result, or raise it if it is a deferred error."""
    if isinstance(result, SqlError):
        raise result.copy()
    return result


def in_subquery(value: Value, result: InSet | SqlError) -> bool | None:
    """Evaluate `value IN (SELECT …)`. Returns None if a NULL makes the result unknown."""
    in_set = unwrap_subquery_result(result)
    if value is not None and value in in_set.values:
        return True
    return None if in_set.has_null or (value is None and in_set.values) else False


SUBQUERY_FUNCTIONS: dict[str, Callable[..., Value]] = {"answer": unwrap_subquery_result, "among": in_subquery}


class CodeGenerator:
    """A builder for one generated function. `field_refs` maps each field to the code that reads it."""

    def __init__(self, field_refs: Mapping[Field, ast.expr]) -> None:
        self._field_refs = field_refs
        self._count = 0
        self._effect_count = 0
        self._native_count = 0
        self._let_names: dict[Expression, str] = {}  # by slot
        self._prologue: list[ast.stmt] = []  # statements that run once, before the rows
        self.namespace: dict[str, object] = {"__builtins__": {}, "overdue": OVERDUE, "allow_pause": allow_pause}

    def add_global(self, value: object) -> str:
        """Add an object to the function's namespace and return its name."""
        self._count += 1
        name = f"k{self._count}"
        self.namespace[name] = value
        return name

    def new_temp(self) -> str:
        """Return the name of a new temporary variable."""
        self._count += 1
        return f"t{self._count}"

    # -- values ----------------------------------------------------------------------------------------------------

    def value(self, expr: Expression) -> ast.expr:
        """Return code that computes the value of `expr`."""
        allow_pause()
        match expr:
            case Field():
                return self._field_refs[expr]
            case Parameter(position):
                return subscript(load(PARAMS_VAR), position)
            case Constant(value):
                return ast.Constant(value) if type(value) in LITERAL_TYPES else load(self.add_global(value))
        if expr.function is not None:
            self._effect_count += expr.has_effect
            if expr.strict:
                return self._strict(expr)
            return self._call(expr, *map(self.value, expr.arguments))
        if (lookup := self._set_lookup(expr)) is not None:
            return lookup
        if is_wide(expr):
            return self.value(in_parts(expr))
        match expr.name:
            case "part":
                return self._apart(self.value(expr.arguments[0]))
            case "case":
                return self._case(expr)
            case "coalesce":
                return self._coalesce(expr.arguments)
            case "let":
                return self._let(*expr.arguments)
            case "let_value":
                return load(self._let_names[expr.arguments[0]])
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

    def _call(self, expr: Operation, *arguments: ast.expr) -> ast.expr:
        """Return the call of a function. A pause may follow, unless the call is quick because all values are small."""
        code = call(self.add_global(expr.function), *arguments)
        native = native_operator(expr.function) if self._native_count < NATIVE_OPERATORS_MAX else None
        if native is not None and all(map(_is_plain_read, arguments)):
            self._native_count += 1
            left, right = arguments
            return native.code(left, right, otherwise=code)
        if all(each.type in SMALL_TYPES for each in (expr, *expr.arguments)):
            return code
        return subscript(ast.Tuple([code, pause_check()], ast.Load()), 0)

    def _set_lookup(self, expr: Operation) -> ast.expr | None:
        """Return code for a long `x IN (…)` of parameters that costs one lookup for each row, or else None."""
        listed = as_value_list(expr) if self._field_refs else None  # Without fields, `given` may vary by row.
        if listed is None:
            return None
        name, build = self.new_temp(), self.add_global(listed.to_set)
        self._prologue.append(ast.Assign([ast.Name(name, ast.Store())], call(build, load(PARAMS_VAR))))
        return call(self.add_global(in_subquery), self.value(listed.tested), load(name))

    def _let(self, value: Expression, body: Expression, slot: Expression) -> ast.expr:
        """Return code that computes `value` and then `body`, which reads that value through let_value."""
        name = self.new_temp()
        assignment = self._assign(name, as_part(value) if is_larger(value, REPEATED_NODES_MAX) else value)
        outer, self._let_names = self._let_names, {**self._let_names, slot: name}
        code = subscript(ast.Tuple([assignment, self.value(body)], ast.Load()), 1)
        self._let_names = outer
        return code

    def _three_valued_logic(self, expr: Operation) -> ast.expr:
        """Return code for a nullable AND or OR, which stops at the first operand that decides the result."""
        deciding_value = expr.name == "or"
        compare_op, bool_op = (ast.Is(), ast.Or()) if deciding_value else (ast.IsNot(), ast.And())
        names = [self.new_temp() for _ in expr.arguments]
        parts: list[ast.expr] = [
            ast.Compare(self._assign(name, each), [compare_op], [ast.Constant(deciding_value)])
            for name, each in zip(names, expr.arguments, strict=True)
        ]
        unknown = _or([is_none(load(name)) for name in names])
        return ast.BoolOp(bool_op, [*parts, ast.IfExp(unknown, ast.Constant(None), ast.Constant(not deciding_value))])

    def _assign(self, name: str, expr: Expression) -> ast.expr:
        """Return code that computes `expr` and assigns it to `name`."""
        return ast.NamedExpr(ast.Name(name, ast.Store()), self.value(expr))

    def _null_checked(self, expr: Expression) -> tuple[ast.expr, ast.expr]:
        """Return code that reads a nullable expression, and the not-NULL test that must run before that code."""
        code = self.value(expr)
        if isinstance(code, (ast.Name, ast.Constant)):
            return code, is_none(code, negated=True)
        name = self.new_temp()
        return load(name), is_none(ast.NamedExpr(ast.Name(name, ast.Store()), code), negated=True)

    def _all_null_checked(self, exprs: Sequence[Expression]) -> tuple[list[ast.expr], ast.expr]:
        """Return code that reads each expression, and one test that none of them is NULL."""
        tests: list[ast.expr] = []
        reads: list[ast.expr] = []
        earlier_count = self._effect_count
        for each in exprs:
            if each.nullable:
                read, test = self._null_checked(each)
                tests.append(test)
            else:
                read = self.value(each)
            reads.append(read)
        if (
            tests and len(exprs) > 1 and self._effect_count > earlier_count
        ):  # A NULL operand must not spare the effect of another.
            return reads, self._without_short_circuit(exprs, reads, tests)
        return reads, _and(tests) if tests else ast.Constant(True)

    def _without_short_circuit(
        self, exprs: Sequence[Expression], reads: list[ast.expr], tests: list[ast.expr]
    ) -> ast.expr:
        """Return a test that evaluates all operands, and make `reads` use their values."""
        for position, each in enumerate(exprs):
            if not each.nullable:
                name = self.new_temp()
                tests.insert(
                    position, is_none(ast.NamedExpr(ast.Name(name, ast.Store()), reads[position]), negated=True)
                )
                reads[position] = load(name)
        return call(self.add_global(all), ast.Tuple(tests, ast.Load()))

    def _strict(self, expr: Operation) -> ast.expr:
        arguments = expr.arguments[:1] if expr.name == "in" else expr.arguments
        reads, test = self._all_null_checked(arguments)
        code = self._call(expr, *reads)
        return ast.IfExp(test, code, ast.Constant(None)) if expr.nullable else code

    def _case(self, expr: Operation) -> ast.expr:
        """Return code for CASE. It is a flat `or` chain, because Python cannot compile deeply nested conditionals."""
        name = self.new_temp()
        branches = [
            _and([self._when(condition), ast.Compare(self._assign(name, value), [ast.Is()], [load(name)])])
            for condition, value in zip(expr.arguments[:-1:2], expr.arguments[1::2], strict=True)
        ]
        return ast.IfExp(_or(branches), load(name), self.value(expr.arguments[-1]))

    def _when(self, condition: Expression) -> ast.expr:
        """Return the test of a branch. `is_true` stops an AND at a NULL, which must not spare the effects after it."""
        if isinstance(condition, Operation) and condition.name in ("and", "or", "not") and condition.nullable:
            operations = (each for each in walk(condition) if isinstance(each, Operation) and each.function)
            if any(each.has_effect for each in operations):
                return self.value(condition)
        return self.is_true(condition)

    def _coalesce(self, parts: tuple[Expression, ...]) -> ast.expr:
        *leading, last = parts
        if not leading:
            return self.value(last)
        name = self.new_temp()
        any_not_null = _or([is_none(self._assign(name, each), negated=True) for each in leading])
        return ast.IfExp(any_not_null, load(name), self.value(last))

    # -- conditions ------------------------------------------------------------------------------------------------

    def is_true(self, expr: Expression) -> ast.expr:
        """Return code that tests whether `expr` is true. NULL is not true."""
        if not isinstance(expr, Operation) or expr.function is not None:
            return self.value(expr)
        if is_wide(expr):
            return self._set_lookup(expr) or self.is_true(in_parts(expr))
        match expr.name:
            case "part":
                return self._apart(self.is_true(expr.arguments[0]))
            case "and":
                return _and([self.is_true(each) for each in expr.arguments])
            case "or":
                return self._set_lookup(expr) or _or([self.is_true(each) for each in expr.arguments])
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
        code: ast.expr = ast.Compare(left, [COMPARISON_OPS[expr.name]()], [right])
        if negated:
            code = ast.UnaryOp(ast.Not(), code)
        return _and([test, code]) if expr.nullable else code

    def is_false(self, expr: Expression) -> ast.expr:
        """Return code that tests whether `expr` is false. NULL is not false."""
        if isinstance(expr, Operation) and expr.function is None:
            match expr.name:
                case "and" | "or" if is_wide(expr) and as_value_list(expr) is None:
                    return self.is_false(in_parts(expr))
                case "part":
                    return self._apart(self.is_false(expr.arguments[0]))
                case "and":
                    return _or([self.is_false(each) for each in expr.arguments])
                case "or" if as_value_list(expr) is None:
                    return _and([self.is_false(each) for each in expr.arguments])
                case "not":
                    return self.is_true(expr.arguments[0])
                case "is_null" | "is_true" | "is_false" | "distinct_from":
                    return ast.UnaryOp(ast.Not(), self.is_true(expr))
                case name if name in COMPARISON_OPS:
                    return self._comparison(expr, negated=True)
        return ast.Compare(self.value(expr), [ast.Is()], [ast.Constant(False)])

    # -- functions -------------------------------------------------------------------------------------------------

    def _apart(self, code: ast.expr) -> ast.expr:
        """Compile the code of a whole expression as a function of the variables that it reads, and return its call."""
        names = [each for each in paced(ast.walk(code)) if isinstance(each, ast.Name)]
        read = {each.id for each in names} - {each.id for each in names if isinstance(each.ctx, ast.Store)}
        inner = CodeGenerator({})
        inner.namespace |= {name: self.namespace[name] for name in read if name in self.namespace}
        variables = sorted(read - inner.namespace.keys())
        return call(self.add_global(inner.compile_function(variables, [ast.Return(code)])), *map(load, variables))

    def compile_function(self, arguments: Sequence[str], body: list[ast.stmt]) -> Callable[..., Value]:
        """Compile `body` into a function with the given argument names."""
        definition = ast.FunctionDef(
            name="run",
            args=ast.arguments([], [ast.arg(name) for name in arguments], None, [], [], None, []),
            body=[*self._prologue, *body],
            decorator_list=[],
        )
        module = ast.Module([definition], [])
        _set_locations(module)
        exec(compile(module, "<plan>", "exec"), self.namespace)
        function = self.namespace.pop("run")  # Otherwise only the cycle collector could free a plan.
        assert callable(function), "the module defines the function"
        return function


def row_codegen(fields: Sequence[Field]) -> CodeGenerator:
    """Return a code generator for rows that have these fields."""
    return CodeGenerator({field: subscript(load(ROW_VAR), position) for position, field in enumerate(fields)})


def _compile_comprehension(
    codegen: CodeGenerator, element: ast.expr, condition: ast.expr | None
) -> Callable[..., Value]:
    generator = _for_each_row(ROW_VAR) if condition is None else _for_each_row(ROW_VAR, condition)
    return codegen.compile_function((ROWS_VAR, PARAMS_VAR), [ast.Return(ast.ListComp(element, [generator]))])


def compile_projection(expressions: Sequence[Expression], fields: Sequence[Field]) -> BatchFunction:
    """Compile a function of (rows, params) that returns a tuple of the expressions' values for each row."""
    codegen = row_codegen(fields)
    return _compile_comprehension(codegen, ast.Tuple([codegen.value(each) for each in expressions], ast.Load()), None)


def compile_filter(condition: Expression, fields: Sequence[Field]) -> BatchFunction:
    """Compile a function of (rows, params) that returns the rows for which `condition` is true."""
    codegen = row_codegen(fields)
    return _compile_comprehension(codegen, load(ROW_VAR), codegen.is_true(condition))


def compile_non_null_values(expression: Expression, positions: Mapping[Field, int]) -> BatchFunction:
    """Compile a function of (rows, params) that returns the non-NULL values of `expression`."""
    codegen = CodeGenerator({each: subscript(load(ROW_VAR), positions[each]) for each in referenced_fields(expression)})
    if not expression.nullable:
        return _compile_comprehension(codegen, codegen.value(expression), None)
    read, test = codegen._null_checked(expression)
    return _compile_comprehension(codegen, read, test)


def compile_over_columns(expression: Expression, fields: Sequence[Field], is_condition: bool) -> Callable[..., Value]:
    """Compile a function of (zipped columns, params) that returns each row's value, or 1 or 0 for a condition.

    A single column is given as it is. Without fields, any column of the right length will do.
    """
    names = {field: f"c{position}" for position, field in enumerate(fields)}
    codegen = CodeGenerator({field: load(name) for field, name in names.items()})
    targets: list[ast.expr] = [ast.Name(name, ast.Store()) for name in names.values() or (ROW_VAR,)]
    target = targets[0] if len(targets) == 1 else ast.Tuple(targets, ast.Store())
    if is_condition:
        element: ast.expr = ast.IfExp(codegen.is_true(expression), ast.Constant(1), ast.Constant(0))
    else:
        element = codegen.value(expression)
    values = ast.ListComp(element, [ast.comprehension(target, load(ROWS_VAR), [], 0)])
    return codegen.compile_function((ROWS_VAR, PARAMS_VAR), [ast.Return(values)])


def compile_bulk_row(expressions: Sequence[Expression]) -> Callable[[ParamRows], Rows]:
    """Compile a function that evaluates field-free expressions for each row of parameters."""
    codegen = row_codegen(())
    row_code = ast.Tuple([codegen.value(each) for each in expressions], ast.Load())
    return codegen.compile_function((ROWS_VAR,), [ast.Return(ast.ListComp(row_code, [_for_each_row(PARAMS_VAR)]))])


def compile_values(rows: Sequence[Sequence[Expression]]) -> Callable[[Sequence[Value]], Rows]:
    """Compile a function of the parameters that evaluates rows of field-free expressions."""
    codegen = row_codegen(())
    row_codes: list[ast.expr] = [ast.Tuple([codegen.value(each) for each in row], ast.Load()) for row in rows]
    return codegen.compile_function((PARAMS_VAR,), [ast.Return(ast.List(row_codes, ast.Load()))])


def compile_scalar(expression: Expression) -> Callable[[Sequence[Value]], Value]:
    """Compile a function of the parameters that evaluates one field-free expression."""
    if isinstance(expression, Parameter):
        return itemgetter(expression.position)
    codegen = row_codegen(())
    return codegen.compile_function((PARAMS_VAR,), [ast.Return(codegen.value(expression))])
