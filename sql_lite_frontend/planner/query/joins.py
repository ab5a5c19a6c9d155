"""The columns of a join: NULL padding, and the merged columns of USING and NATURAL."""

from collections.abc import Sequence
from dataclasses import replace

from argosy.node.base.records import Record
from argosy.sql.base.datatypes.builtin.text import Char
from argosy.sql.base.errors import SqlError
from argosy.sql.expression.nodes import Field, ImplicitField
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import spelling_of
from argosy.sql.planner.binding.argosy_operations import bind_call
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import Site

FieldPair = tuple[Field, Field]


class Relation(Record):
    """A planned part of FROM. `fields` has its columns in the order of `*`, and those in `hidden` need a qualifier."""

    root: plan.Node
    tables: tuple[str, ...]
    fields: tuple[Field, ...]
    hidden: frozenset[Field] = frozenset()
    listed: tuple[Field, ...] = ()  # the columns of `*`, if their order is not that of `fields`

    @property
    def visible(self) -> list[Field]:
        """The columns that `*` lists."""
        named = (each for each in self.fields if not isinstance(each, ImplicitField))
        return list(self.listed) or [each for each in named if each not in self.hidden]


def make_nullable(relation: Relation) -> Relation:
    """Return the relation with nullable fields, for the side of an outer join that is padded with NULLs."""
    fields = relation.root.fields
    if all(each.nullable for each in fields):
        return relation
    nullable = {each: replace(each, nullable=True) for each in fields}
    return Relation(
        plan.Project(relation.root, tuple(nullable), tuple(nullable.values())),
        relation.tables,
        tuple(nullable[each] for each in relation.fields),
        frozenset(nullable[each] for each in relation.hidden),
        tuple(nullable[each] for each in relation.listed),
    )


def common_columns(join: ast.Join, left: Relation, right: Relation) -> list[FieldPair]:
    """Return the left and right field of each column of USING or NATURAL. Raises 42703."""
    columns: Sequence[ast.Column] = join.using
    if join.natural:
        names = {each.name for each in right.visible}
        shared = dict.fromkeys(each.name for each in left.visible if each.name in names)
        columns = [ast.Column("", name, join.table.location, join.dialect) for name in shared]
    pairs = []
    for column in columns:
        lefts, rights = (_named(side.visible, column) for side in (left, right))
        if len(lefts) != 1 or len(rights) != 1:
            clause = "NATURAL JOIN" if join.natural else "USING"
            message = f"{clause} column {column.name} must appear exactly once on each side of the join"
            raise SqlError("42703", message, column.location)
        pairs.append((lefts[0], rights[0]))
    return list(dict.fromkeys(pairs))


def _named(fields: Sequence[Field], column: ast.Column) -> list[Field]:
    name = spelling_of(column, (each.name for each in fields))
    return [each for each in fields if each.name == name]


def merge_columns(joined: Relation, pairs: Sequence[FieldPair], join: ast.Join) -> Relation:
    """Let each common column appear once. PostgreSQL lists the common columns first."""
    merged = _merge_in_place(joined, pairs, join)
    if not pairs or not rules_of(join.dialect).lists_common_columns_first:
        return merged
    others = [each for each in joined.visible if not any(each in pair for pair in pairs)]
    common = {each.name: each for each in merged.fields if each not in merged.hidden and each not in others}
    return replace(merged, listed=(*(common[left.name] for left, _ in pairs), *others))


def _merge_in_place(joined: Relation, pairs: Sequence[FieldPair], join: ast.Join) -> Relation:
    """Let each common column appear once, in the place of its left field.

    In a RIGHT or FULL JOIN the left field may be padding, so a new field takes the value of the side that has one.
    """
    hidden = joined.hidden | {right for _, right in pairs}
    if join.kind not in ("right", "full") or not pairs:
        return replace(joined, hidden=hidden)
    site = Site("USING", join.table.location)
    values = []
    for pair in pairs:
        is_char = all(isinstance(each.declared, Char) for each in pair)  # Each side keeps the padding of its length.
        values.append(
            bind_call("coalesce", rules_of(join.dialect).unify(pair, site) if is_char else pair, site.location)
        )
    merged = {
        left: Field(left.name, value.type, value.nullable, declared=value.declared)
        for (left, _), value in zip(pairs, values, strict=True)
    }
    source = joined.root.fields
    root = plan.Project(joined.root, (*source, *values), (*source, *merged.values()))
    fields = (field for each in joined.fields for field in ((merged[each], each) if each in merged else (each,)))
    return Relation(root, joined.tables, tuple(fields), hidden | set(merged))
