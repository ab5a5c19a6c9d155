"""The manual's index of functions, from the registries."""

from argosy.sql.base.dialect import Dialect
from argosy.sql.functions.registry import Aggregate
from argosy.sql.functions.windows import WindowFunction
from argosy.sql.parser.ast import KEY_FUNCTIONS
from argosy.sql.parser.query.lowering import OPERATOR_NAMES
from argosy.sql.planner.binding.rules import rules_of

HEAD = "| Kind | Dialects | Functions |\n|---|---|---|\n"
# The registry also has the calls that the parser makes of operators and other syntax.
SYNTAX = {*OPERATOR_NAMES, "and", "or", "not", "in", "case", "array", "interval", "slice", "subscript"}
DIALECTS = {(Dialect.ARGOSY, Dialect.POSTGRES): "Both", (Dialect.ARGOSY,): "Argosy", (Dialect.POSTGRES,): "PostgreSQL"}


def kind_of(name, registry):
    special = {Aggregate: "Aggregate", WindowFunction: "Window"}.get(type(registry.special.get(name)))
    if special or registry.set_function(name) or name in KEY_FUNCTIONS or name.endswith("_to_recordset"):
        return special or "Set-returning"
    return "Scalar, volatile" if registry.is_volatile(name) else "Scalar"


def render():
    dialects, rows = {}, {}
    for dialect in Dialect:
        registry = rules_of(dialect).functions
        for name in set(registry.public_names()) - SYNTAX:
            dialects.setdefault((kind_of(name, registry), name), []).append(dialect)
    for (kind, name), found in sorted(dialects.items()):
        rows.setdefault((kind, DIALECTS[tuple(found)]), []).append(f"`{name}`")
    return HEAD + "".join(f"| {kind} | {who} | {', '.join(names)} |\n" for (kind, who), names in sorted(rows.items()))
