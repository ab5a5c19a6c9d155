"""Casts, the resolution of unknown literals and parameters, and the common type of several values."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import UTC, timedelta
from functools import partial
from typing import TypeGuard

from argosy.sql.base.arrays import Array, elementwise
from argosy.sql.base.datatypes.builtin.bits import Bit
from argosy.sql.base.datatypes.builtin.fractions import precision_of, value_type
from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.datatypes.builtin.text import Char, keep_padding, padded_length
from argosy.sql.base.datatypes.builtin.times import IntervalType
from argosy.sql.base.datatypes.definition import Conversion, DataType, Mode
from argosy.sql.base.datatypes.pg_types import OID_TYPES, PgType, data_type, named_type, pg_type_of
from argosy.sql.base.datatypes.user_types import Composite, Domain, base_type, composite_of, record_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import allow_pause
from argosy.sql.base.rows import Value
from argosy.sql.base.system.signatures import REG_TYPES
from argosy.sql.base.text_formats import dates
from argosy.sql.base.text_formats.numbers import fit_precision
from argosy.sql.base.types import TEMPORAL_TYPES, Type, Typed, TypeInfo
from argosy.sql.expression.nodes import Constant, Expression, Operation
from argosy.sql.functions.environment import Environment
from argosy.sql.functions.pg_library.conversions import find_conversion, from_string, is_implicit, over_elements
from argosy.sql.planner.binding.clock import RELATIVE_DAYS, ClockWord, transaction_time
from argosy.sql.planner.binding.coercion import bind_parameter, may_hide_padding, strict, to_client_type, to_result
from argosy.sql.planner.binding.composites import field_at, is_row_constructor, make_row
from argosy.sql.planner.binding.session import call_system_function
from argosy.sql.planner.binding.site import Site, UntypedParameter
from argosy.sql.planner.domains import within_domains
from argosy.sql.planner.pg_rules.date_order import ordered_conversion

TEXT, BOOLEAN = TypeInfo(Type.TEXT, True), TypeInfo(Type.BOOLEAN, True)
_FROM_CHAR = "from_char_"


def is_untyped(value: Expression) -> bool:
    """Return whether the value takes its type from the context: a quoted literal, a parameter or a bare NULL."""
    return value.type is Type.UNKNOWN or value.type is Type.NULL


def type_of(value: Expression) -> PgType:
    """Return the type of a value, which is `unknown` for a bare NULL too."""
    return named_type("unknown") if value.type is Type.NULL else pg_type_of(value)


def relabel(value: Expression, declared: DataType | None) -> Expression:
    """Return the same value with another declared type. A COALESCE of one argument compiles to that argument."""
    if value.declared == declared:
        return value
    if isinstance(value, Constant):
        return replace(value, declared=declared)
    return Operation("coalesce", (bare(value),), value.type, value.nullable, declared=declared, variant=declared)


def bare(value: Expression) -> Expression:
    """Undo `relabel` on an operand, so that the optimizer recognizes columns and equal constants."""
    allow_pause()
    if composite_of(value):  # Its fields decide how it compares.
        return value
    if isinstance(value, Constant):
        return Constant(value.value, value.type)
    is_label = isinstance(value, Operation) and value.name == "coalesce" and len(value.arguments) == 1
    return value.arguments[0] if isinstance(value, Operation) and is_label else value


def _apply(
    name: str, function: Callable[..., Value], arguments: tuple[Expression, ...], result: TypeInfo
) -> Expression:
    """Return a conversion. That of a constant is evaluated now, so that IN lists and spans see a constant."""
    value, *others = arguments
    if isinstance(value, Constant) and not others:
        try:
            return Constant(None if value.value is None else function(value.value), result.type, result.declared)
        except SqlError:
            pass  # It is an error only if the statement reaches it.
    conversion = strict(name, tuple(map(bare, arguments)), result.type, function)
    source = arguments[-1].declared
    is_hidden = source != conversion.arguments[-1].declared  # `real::text` and `real::float8::text` differ.
    return replace(conversion, declared=result.declared, variant=(source,) if is_hidden else None)


def _keeping_padding(value: Expression, target: TypeInfo) -> Expression:
    """Convert a value of char(n) to `bpchar`, which has no length that could restore its spaces."""
    length = padded_length(value.declared)
    return _apply(f"{_FROM_CHAR}{length}", elementwise(partial(keep_padding, length), value.type), (value,), target)


def ignoring_padding(value: Expression) -> Expression:
    """Undo that conversion on an operand of a comparison, so that an index applies."""
    return value.arguments[0] if isinstance(value, Operation) and value.name.startswith(_FROM_CHAR) else value


def _convert(value: Expression, conversion: Conversion, target: TypeInfo, site: Site) -> Expression:
    if conversion.function is None and value.type is target.type:
        if may_hide_padding(value) and not isinstance(target.declared, Char):
            value = _apply("without_padding", elementwise(str, value.type), (value,), TypeInfo(value.type))
        return relabel(value, target.declared)
    if site.source is not None and not conversion.zoned:
        conversion = ordered_conversion(value, target) or conversion
    arguments = (site.zone(), value) if conversion.zoned else (value,)
    return _apply(
        f"to_{target.declared or target.type}",
        conversion.function or (lambda same: same),
        arguments,
        target,
    )


def _clock_word(text: str, target: TypeInfo) -> str:
    """Return the word, such as `now` or `today`, if reading the text as this type needs the clock."""
    word = text.strip().lower()
    is_moment = target.type in TEMPORAL_TYPES
    return (
        word if (word == "now" and target.type is Type.TIME) or (is_moment and word in ("now", *RELATIVE_DAYS)) else ""
    )


def _from_literal(text: str, target: TypeInfo, site: Site) -> Expression:
    """Read a quoted literal. An invalid one is an error even if the statement never evaluates it."""
    if word := _clock_word(text, target):
        value = transaction_time(replace(site, name=f"'{word}'").environment)
        if word != "now":
            today, days = coerce(value, TypeInfo(Type.DATE), Mode.EXPLICIT, site), timedelta(RELATIVE_DAYS[word])
            value = strict(word, (today,), Type.DATE, lambda day: day + days)
        return coerce(value, target, Mode.EXPLICIT, site)
    if ordered := ordered_conversion(Constant(text, Type.TEXT), target):
        if isinstance(text, ClockWord):
            text.session_type = target
        return _convert(Constant(text, Type.TEXT), ordered, target, site)
    conversion = from_string(target)
    assert conversion.function is not None, "reading text needs a function"
    try:
        parsed = conversion.function(*(UTC,) * conversion.zoned, text)
    except SqlError as error:
        raise SqlError(error.state, error.message, site.location, error.hint) from None
    if conversion.zoned and (
        target.type is not Type.TIMESTAMPTZ or dates.read_moment("timestamptz", text).tzinfo is None
    ):
        if isinstance(text, ClockWord):
            text.session_type = target
        return _convert(Constant(text, Type.TEXT), conversion, target, site)
    return Constant(parsed, target.type, target.declared)


def _infer(parameter: UntypedParameter, target: TypeInfo, site: Site) -> Expression:
    if parameter.inferred[parameter.position].type is Type.UNKNOWN:
        parameter.inferred[parameter.position] = target
    known = parameter.inferred[parameter.position]
    if not is_implicit(pg_type_of(known), pg_type_of(target)):
        names = f"{pg_type_of(known).sql_name} versus {pg_type_of(target).sql_name}"
        message = f"inconsistent types deduced for parameter ${parameter.position + 1}"
        raise SqlError("42P08", message, site.location, names)
    return bind_parameter(parameter.position, parameter.inferred)  # It must equal the parameter's later uses.


def coerce(value: Expression, target: TypeInfo, mode: Mode, site: Site) -> Expression:
    """Convert a value to a type and its modifier. Raises 42846, or 42804 unless the cast is explicit."""
    allow_pause()
    if isinstance(value, UntypedParameter) and value.type is Type.UNKNOWN:
        value = _infer(value, _parameter_type(pg_type_of(target)), site)
    if (converted := _to_alias_type(value, target, mode, site)) is not None:
        return converted
    if value.type is Type.NULL or (isinstance(value, Constant) and value.value is None and is_untyped(value)):
        return Constant(None, target.type, target.declared)
    value = to_client_type(value) if value.type in (Type.ANY, Type.EXACT_REAL) else value
    if value.type is target.type and value.declared == target.declared:
        return value
    if value.type is target.type and padded_length(value.declared) and target.declared == Char():
        return _keeping_padding(value, target)
    if target.type is RECORD and (kind := composite_of(target)) and _is_anonymous_row(value):
        return _row_to_composite(value, kind, mode, site)
    if value.type is target.type and target.declared is None and composite_of(value):
        return value  # Any composite value is a `record`.
    is_integer = mode is Mode.EXPLICIT and type_of(value).name in ("int4", "int8")
    if is_integer and target.type is Type.TEXT and isinstance(bits := target.declared, Bit):  # This needs the length.
        return _apply(f"to_{bits}", bits.from_integer, (value,), target)
    value = _to_base_type(value, target, mode, site)
    if value.declared == target.declared:
        return value
    fit = data_type(target).postgres_fit(mode is Mode.EXPLICIT) or (lambda same: same)
    name = f"{'to' if mode is Mode.EXPLICIT else 'fit'}_{target.declared}"
    return _apply(name, fit, (value,), target)


def _is_anonymous_row(value: Expression) -> TypeGuard[Operation]:
    return is_row_constructor(value) and isinstance(value.declared, Composite) and not value.declared.id


def _row_to_composite(row: Operation, kind: Composite, mode: Mode, site: Site) -> Expression:
    """Convert each value of ROW, so that its literals and parameters get the types of the fields."""
    if len(row.arguments) != len(kind.members):
        hint = f"the type has {len(kind.members)} fields, and the row has {len(row.arguments)}"
        raise SqlError("42846", f"cannot cast type record to {kind.name}", site.location, hint)
    pairs = zip(row.arguments, kind.members, strict=True)
    try:
        return make_row([coerce_to_declared(each, base_type(member), mode, site) for each, member in pairs], kind)
    except SqlError as error:
        if error.state != "42804":
            raise
        raise SqlError("42846", f"cannot cast type record to {kind.name}", site.location, error.message) from None


def _parameter_type(kind: PgType) -> TypeInfo:
    """Return the type that a parameter gets where `kind` is expected.

    A client sends the name of an object for a reg* type, and only the statement can look that up.
    """
    is_name = (kind.element or kind) in OID_TYPES and (kind.element or kind).name not in ("oid", "regconfig")
    return named_type("text[]" if kind.element else "text").info if is_name else kind.info


def modifier_affects_reading(target: Typed) -> bool:
    """Return whether a literal must be read with the type's modifier, as '30' must for INTERVAL DAY."""
    return target.type is Type.INTERVAL and isinstance(target.declared, IntervalType)


def _to_base_type(value: Expression, target: TypeInfo, mode: Mode, site: Site) -> Expression:
    """Convert a value to the type of `target`, and leave the modifier to the caller."""
    kind = pg_type_of(target)
    read_as = target if modifier_affects_reading(target) else kind.info
    match value:
        case Constant(text, Type.UNKNOWN):
            if isinstance(text, ClockWord) and _clock_word(text, read_as):
                text.is_time = True
            return _from_literal(text, read_as, site)
        case Constant(text, Type.TEXT) if mode is Mode.EXPLICIT and _clock_word(text or "", target):
            return _from_literal(text, kind.info, site)  # Old dumps write CURRENT_DATE as ('now'::text)::date.
    if value.type is Type.UNKNOWN:
        return _convert(value, from_string(read_as), read_as, site)
    if (conversion := find_conversion(pg_type_of(value), kind)) is None or conversion.mode > mode:
        raise _cast_error(pg_type_of(value), kind, mode, site)
    is_written = kind.type in (Type.BLOB, Type.JSON) or (value.type.element is not None and kind.element is None)
    reads_spaces = is_written and isinstance(value.declared, Char)
    return _convert(to_result(value) if reads_spaces else value, conversion, kind.info, site)


def _cast_error(source: PgType, target: PgType, mode: Mode, site: Site) -> SqlError:
    if mode is Mode.EXPLICIT:
        return SqlError("42846", f"cannot cast type {source.sql_name} to {target.sql_name}", site.location)
    if site.name.startswith("column "):
        message = f"{site.name} is of type {target.sql_name} but expression is of type {source.sql_name}"
    else:
        message = f"argument of {site.name} must be type {target.sql_name}, not type {source.sql_name}"
    return SqlError("42804", message, site.location, "rewrite or cast the expression")


def coerce_to_declared(value: Expression, column: Typed, mode: Mode, site: Site) -> Expression:
    """Convert a value to a `TypeInfo` or to the type of a column or a CAST, including the precision of a NUMERIC."""
    if isinstance(column.declared, Domain):
        return within_domains(coerce_to_declared(value, base_type(column), mode, site), column)
    target = value_type(column)
    if column.type is Type.UNKNOWN:
        return value if is_untyped(value) else coerce(value, TEXT, mode, site)
    value = coerce(value, target, mode, site)
    numeric = precision_of(column)
    if numeric is None:
        return within_domains(value, column)
    fit = partial(fit_precision, numeric.digits, numeric.scale)
    name = f"fit_{numeric.digits}_{numeric.scale}"
    fitted = _apply(name, over_elements(fit) if column.type.element else fit, (value,), target)
    if isinstance(fitted, Operation):
        return replace(fitted, variant=numeric)
    return replace(fitted, precision=numeric) if isinstance(fitted, Constant) else fitted


def implicit(value: Expression, kind: PgType, site: Site) -> Expression:
    """Convert an operand, whose declared type does not matter afterwards."""
    return bare(coerce(value, kind.info, Mode.IMPLICIT, site))


def resolve_unknown(value: Expression) -> Expression:
    """Return the value as text if it has no type yet."""
    return coerce(value, TEXT, Mode.IMPLICIT, Site("")) if is_untyped(value) else value


def common_type(values: Sequence[Expression], site: Site) -> PgType:
    """Return the type of CASE, UNION and the like, which is text if no value has a type. Raises 42804."""
    kinds = list(dict.fromkeys(pg_type_of(each) for each in values if not is_untyped(each))) or [named_type("text")]
    if all(each.type is RECORD for each in kinds):  # A named type wins. A ROW may still have untyped fields.
        kinds = [each for each in kinds if each.name != "record"] or [_common_record(values, site)]
    chosen = kinds[0]
    for each in kinds[1:]:
        if each.category != chosen.category:
            message = f"{site.name} types {chosen.sql_name} and {each.sql_name} cannot be matched"
            raise SqlError("42804", message, site.location, "cast one of them to the other's type")
        if not chosen.preferred and is_implicit(chosen, each) and not is_implicit(each, chosen):
            chosen = each
    for each in kinds:
        if not is_implicit(each, chosen):
            message = f"{site.name} could not convert type {each.sql_name} to {chosen.sql_name}"
            raise SqlError("42846", message, site.location)
    return chosen


def _common_record(values: Sequence[Expression], site: Site) -> PgType:
    """Return the anonymous type whose fields have the common types of the records' fields. Raises 42804."""
    rows = [(each, kind) for each in values if (kind := composite_of(each))]
    if len({kind for _, kind in rows}) < 2:
        return pg_type_of(rows[0][0]) if rows else named_type("record")
    if len({len(kind.members) for _, kind in rows}) > 1:
        raise SqlError("42804", f"{site.name} cannot match records with different numbers of fields", site.location)
    fields = [
        (
            member.name,
            common_type(
                [each.arguments[at] if is_row_constructor(each) else field_at(each, kind, at) for each, kind in rows],
                site,
            ).info,
        )
        for at, member in enumerate(rows[0][1].members)
    ]
    return pg_type_of(record_type(fields).info)


def unify(values: Sequence[Expression], site: Site) -> tuple[tuple[Expression, ...], TypeInfo]:
    """Convert values to their common type, which keeps a modifier only if all have it. Returns them and that type."""
    target = common_type(values, site).info
    if len({(each.type, each.declared) for each in values}) == 1 and values[0].type is target.type:
        return tuple(values), target._replace(declared=values[0].declared)
    modifiers = {each.declared for each in values if each.type is not Type.NULL}
    if len(modifiers) == 1 and padded_length(declared := modifiers.pop()):  # A NULL needs no padding.
        target = target._replace(declared=declared)
    return tuple(coerce(each, target, Mode.IMPLICIT, site) for each in values), target


def _cast_elements(name: str, environment: Environment, values: Array) -> Array:
    return values.map(partial(call_system_function, name, 1, environment))


def _to_alias_type(value: Expression, target: TypeInfo, mode: Mode, site: Site) -> Expression | None:
    """Bind a cast from a name or an OID to a reg* type, or to an array of one. The result knows both."""
    kind = pg_type_of(target)
    name = (kind.element or kind).name
    if name not in REG_TYPES or value.type is Type.NULL or pg_type_of(value) is kind:
        return None
    source = pg_type_of(value)
    conversion = find_conversion(source, kind)
    if not is_untyped(value) and (conversion is None or conversion.mode > mode):
        return None
    is_number = (source.element or source) in OID_TYPES or (source.element or source).type is Type.INTEGER
    plain = named_type("oid" if is_number else "text")
    argument = bare(coerce(value, (plain.array if kind.element else plain).info, Mode.EXPLICIT, site))
    function = partial(_cast_elements, name) if kind.element else partial(call_system_function, name, 1)
    return Operation(
        name,
        (site.environment(session=True), argument),
        target.type,
        argument.nullable,
        function,
        declared=kind.declared,
    )
