"""The analysis of whether an evaluation may write, is volatile or may fail (docs/internals/sql.md#effects).

Each function takes an expression, a plan, or a tuple of those. Views are inlined by then. A stored function counts as
it is declared, and a built-in one has each property unless a list here clears it.
"""

from collections.abc import Iterator

from argosy.sql.base.session_use import NO_USE, POSITION_READS, SETTING, SessionUse, combined, use_of_call
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import (
    Constant,
    Expression,
    FixedTableCall,
    Operation,
    Slot,
    StoredCall,
    SubqueryRun,
    TableCall,
    WritingSubqueryRun,
)
from argosy.sql.planner import plan
lazy from argosy.sql.expression.formulas import Formula

# These are volatile only because they show what other calls have done.
_SESSION_READS = frozenset(("currval", "lastval", "current_setting"))
_STABLE_IN_POSTGRES = frozenset(("current_setting", "let_value"))
RANDOM_AND_CLOCK = frozenset((
    "random", "randomblob", "gen_random_bytes", "gen_random_uuid", "uuid_generate_v4", "uuidv4", "uuidv7",
    "clock_timestamp",
))  # fmt: skip
_READ_ONLY = _SESSION_READS | _STABLE_IN_POSTGRES | RANDOM_AND_CLOCK
# These have a result for all arguments.
_TOTAL = frozenset((
    "in", "= any", "@>", "<@", "&&", "@@", "?", "?|", "?&", "length", "octet_length", "lower", "upper",
    "starts_with", "rtrim", "without_padding", "least", "greatest", "to_TEXT", "relation_names", plan.NORMALIZED,
    "trim", "btrim", "ltrim", "left", "right", "replace", "reverse", "concat", "md5", "key_text", "value_json",
))  # fmt: skip
# These reject only their later arguments: a divisor, a pattern or a position.
_TOTAL_IN_FIRST = frozenset(("%", "like", "ilike", "~", "~*", "!~", "!~*", "substr", "text_substr", "split_part"))
_WIDE_DOMAIN = frozenset(("+", "-", "*", "->"))
_WRITERS = plan.Write | plan.Lock | plan.LazyWorkTable | WritingSubqueryRun
_NamedRead = Operation | plan.SetCall | plan.SystemScan


def is_volatile(part: object) -> bool:
    """Return whether two evaluations can differ, so that the part must not be copied, cached or moved."""
    if isinstance(part, Expression):
        return nodes.is_volatile(part)
    return any(map(_is_volatile, plan.contents(part)))


def may_write(part: object) -> bool:
    """Return whether an evaluation can change rows, sequences, locks or settings, and so must happen only on demand."""
    return any(map(_writes, plan.contents(part)))


def writing_calls(part: object) -> Iterator[Operation]:
    """Yield the operations that may write each time that they are evaluated."""
    return (each for each in plan.operations_in(part) if each.volatile and _writes(each))


def has_effect(part: object) -> bool:
    """Return whether a part is volatile or may write, so that it must not be dropped."""
    return any(_is_volatile(each) or isinstance(each, _WRITERS) for each in plan.contents(part))


def has_own_effect(part: object) -> bool:
    """Return whether a part may write, or has a call that is volatile in PostgreSQL too."""
    return may_write(part) or any(
        each.volatile and each.name not in _STABLE_IN_POSTGRES for each in plan.operations_in(part)
    )


def only_reads_settings(value: Expression) -> bool:
    """Return whether an expression uses no column, and is volatile only because its statement may change a setting."""
    return is_volatile(value) and not nodes.referenced_fields(value) and not has_own_effect(value)


def always_draws(value: Expression) -> bool:
    """Return whether each evaluation is known to call `nextval`, because neither a branch nor a NULL can skip it."""
    if not isinstance(value, Operation) or value.function is None or value.nullable:
        return False
    return value.name == "nextval" or any(map(always_draws, value.arguments))


def observes(part: object) -> bool:
    """Return whether a part can show what other calls of its statement have done, so that it must not run ahead."""
    return any(map(_observes, plan.operations_in(part)))


def reads_positions(part: object) -> bool:
    """Return whether a part reads the position of a sequence, which its statement may move."""
    return any(position_uses(part))


def position_uses(part: object) -> Iterator[SessionUse]:
    """Yield the use of each read of the position of a sequence."""
    for each in plan.contents(part):
        if isinstance(each, _NamedRead) and each.name in POSITION_READS and not _ignores_position(each):
            yield use_of_call(each.name, _sequence_name(each))


def session_use(part: object, hidden: SessionUse) -> SessionUse:
    """Return the settings and sequences that a part uses. `hidden` stands for a stored function or a lazy subquery."""
    uses = {_session_use(each, hidden) for each in plan.operations_in(part)}
    return combined((*uses, *position_uses(part)))


def contested_settings(part: object, hidden: SessionUse) -> SessionUse:
    """Return the reads in the inputs of joins whose other input may change them. The plan decides which runs first."""
    if all(each.kind != SETTING for each in session_use(part, hidden).changed):
        return NO_USE
    contested = []
    for join in (each for each in plan.contents(part) if isinstance(each, plan.Join)):
        left, right = session_use(join.left, hidden), session_use(join.right, hidden)
        contested += [SessionUse(one.used) for one, other in ((left, right), (right, left)) if other.changed]
    return combined(contested)


def may_fail(part: object) -> bool:
    """Return whether an evaluation can raise an error, other than for a lack of time or memory."""
    return any(map(_fails, plan.operations_in(part)))


def may_fail_for_some_rows(part: object) -> bool:
    """Return whether that depends on the row, so that the part must not see the rows which a condition excludes."""
    return any(map(_fails_for_some_rows, plan.operations_in(part)))


def needs_guard(part: object) -> bool:
    """Return whether a part may fail for ordinary values, as a cast or a division by a column does.

    A join evaluates the conditions of a subquery for rows without a partner, as in PostgreSQL. Queries often rely on
    their correlation to keep such values out, so these operations prevent the join.
    """
    return any(_fails_for_some_rows(each) and _has_narrow_domain(each) for each in plan.operations_in(part))


def runs_code(part: object) -> bool:
    """Return whether an evaluation can start a stored function, which can take any time and can call itself."""
    return any(isinstance(each, (StoredCall, SubqueryRun)) for each in plan.contents(part))


def runs_statements(part: object) -> bool:
    """Return whether it can start one that uses tables or other functions. Through those, a STABLE one can write."""
    return any(map(_runs_statements, plan.operations_in(part)))


def repeats_statements(part: object) -> bool:
    """Return whether it can still do so when its fixed values have been computed."""
    calls = filter(_runs_statements, plan.operations_in(part))
    return not all(isinstance(each, FixedTableCall) or isinstance(each.variant, Slot) for each in calls)


def awaits_fixed_values(node: plan.Apply) -> bool:
    """Return whether a subquery is lazy only for its fixed values, so that a run which computes none may go ahead."""
    if not node.is_lazy or has_effect(node.query) or repeats_statements(node.query) or reads_positions(node.query):
        return False
    return runs_statements(node.query) or observes(node.query)


def one_time_part(condition: Expression | None) -> Expression | None:
    """Return the conjuncts that pass either all rows or none, and that can be evaluated once more in advance."""
    constant = [each for each in nodes.split_conjuncts(condition) if not nodes.referenced_fields(each)]
    return nodes.conjoin(*[each for each in constant if not (is_volatile(each) or runs_code(each))])


def _observes(operation: Operation) -> bool:
    if isinstance(operation.variant, Slot):
        return operation.variant.observes
    return isinstance(operation, SubqueryRun) or (operation.volatile and operation.name in _SESSION_READS)


def _session_use(operation: Operation, hidden: SessionUse) -> SessionUse:
    if isinstance(operation.variant, Slot) and not operation.variant.observes:
        return NO_USE
    if isinstance(operation, (StoredCall, SubqueryRun)):
        return hidden
    if not operation.volatile:
        return NO_USE
    name = operation.arguments[1] if len(operation.arguments) > 1 else None  # It follows the environment.
    return use_of_call(operation.name, name.value if isinstance(name, Constant) else None)


def _ignores_position(read: _NamedRead) -> bool:
    return isinstance(read, plan.SystemScan) and all(each.name != "last_value" for each in (*read.fields, *read.keys))


def _sequence_name(read: _NamedRead) -> str | None:
    """Return the name of the only sequence whose position is read, if that is a constant."""
    if isinstance(read, plan.SystemScan):
        names = (value for key, value in zip(read.keys, read.values, strict=True) if key.name == "sequencename")
        name = next(names, None)
    else:
        oid = read.arguments[-1]
        name = oid.arguments[-1] if isinstance(oid, Operation) and oid.name == "regclass" else None
    return name.value if isinstance(name, Constant) and isinstance(name.value, str) else None


def _runs_statements(operation: Operation) -> bool:
    if isinstance(operation.variant, Slot):
        return operation.variant.runs_statements
    return isinstance(operation, (TableCall, SubqueryRun))


def _is_volatile(item: object) -> bool:
    return item.volatile if isinstance(item, Operation) else isinstance(item, plan.Lock)


def _writes(item: object) -> bool:
    return isinstance(item, _WRITERS) or (isinstance(item, Operation) and item.volatile and item.name not in _READ_ONLY)


def _fails_for_some_rows(operation: Operation) -> bool:
    doubtful = operation.arguments[1:] if operation.name in _TOTAL_IN_FIRST else operation.arguments
    return operation.function is not None and _fails(operation) and bool(nodes.referenced_fields(*doubtful))


def _has_narrow_domain(operation: Operation) -> bool:
    if isinstance(operation, Formula):
        return bool(nodes.referenced_fields(*operation.divisors()))
    if operation.name == "/":
        return bool(nodes.referenced_fields(operation.arguments[1]))
    is_predicate_or_text = operation.type in (Type.BOOLEAN, Type.TEXT) and not operation.name.startswith("to_")
    return not is_predicate_or_text and operation.name not in _WIDE_DOMAIN


def _fails(operation: Operation) -> bool:
    if operation.function is None:  # Of the compiler's own operations, these raise the error of a subquery.
        return operation.name in ("answer", "among")
    match operation.name, operation.arguments:
        case "/", (dividend, Constant(int(divisor))):
            return dividend.type is not Type.INTEGER or divisor <= 0
        case "||", _:
            return operation.type is not Type.TEXT
        case "->" | "->>" | "#>" | "#>>", (document, *_):
            return document.type is not Type.JSONB
        case "to_NUMERIC" | "to_REAL", (number,):
            return number.type is not Type.INTEGER
    return operation.name not in _TOTAL
