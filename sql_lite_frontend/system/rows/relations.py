"""The tables of pg_catalog that describe relations, their columns and their constraints."""

from collections.abc import Iterator
from itertools import starmap, zip_longest

from argosy.sql.base.arrays import Array, vector
from argosy.sql.base.datatypes.builtin.integers import INTEGER
from argosy.sql.base.datatypes.user_types import nested_types
from argosy.sql.base.rows import Value
from argosy.sql.base.sharding import BUCKET_COUNT
from argosy.sql.base.system.extensions import EXTENSIONS
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID
from argosy.sql.base.system.qualified import is_temporary
from argosy.sql.base.system.relations import PG_CATALOG, PUBLIC, PUBLIC_COMMENT, system_relations
from argosy.sql.functions.aggregate import AGGREGATES
from argosy.sql.parser import ast
from argosy.sql.parser.utility.trees import find_nodes, rewrite
from argosy.sql.planner.stored.defaults import default_relations, named_by_type, named_by_view
from argosy.sql.planner.stored.host_data import Validity, validity_of
from argosy.sql.planner.stored.views import parse_view_query
from argosy.sql.storage.descriptors import FIRST_EXPRESSION, Index
from argosy.sql.storage.terms import is_unbuilt, supported_classes
from argosy.sql.system.builtins import COLLATIONS, HEAP_OID, INDEX_METHODS, operator_class
from argosy.sql.system.catalog import CatalogObjects
from argosy.sql.system.context import SystemContext
from argosy.sql.system.groups import ObjectGroup
from argosy.sql.system.objects import NAMESPACES, Attribute, Constraint, Relation, identity_code
from argosy.sql.system.printing.definitions import index_attributes, used_columns
from argosy.sql.system.rows import routines
from argosy.sql.system.rows.registry import KeyedSource, Lifetime, Row
from argosy.sql.system.type_names import find_type, type_schema

PG_CLASS, PG_CONSTRAINT, PG_ATTRDEF, PG_NAMESPACE, PG_REWRITE, PG_TYPE, PG_EXTENSION = (
    system_relations()[PG_CATALOG, f"pg_{each}"].oid
    for each in ("class", "constraint", "attrdef", "namespace", "rewrite", "type", "extension")
)
ACTION_CODES = {"no action": "a", "restrict": "r", "cascade": "c", "set null": "n", "set default": "d"}


def node_tree(kind: str, oid: int) -> str:
    """Return a value of pg_node_tree. It is only a handle, which pg_get_expr turns into text if a client asks."""
    return f"{{{kind} {oid}}}"


def sequence_type(sequence: Relation) -> int:
    """Return the OID of a sequence's data type."""
    return (sequence.source.declared or INTEGER).catalog.oid


def constraint_columns(constraint: Constraint) -> tuple[int, ...]:
    """Return the numbers of a constraint's columns."""
    return used_columns(constraint.table, constraint.source.text) if constraint.kind == "c" else constraint.columns


def _namespaces(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for name, oid in group.namespaces.items():
        record = context.roles.of_oid(oid, "schema")
        yield dict(oid=oid, nspname=name, nspowner=context.roles.owner(record), nspacl=context.roles.acl(record))


def classes(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    """Yield the rows of pg_class, without the numbers of rows."""
    for each in group.relations.values():
        record = context.roles.of_relation(each)
        yield dict(
            oid=each.oid, relname=each.name, relnamespace=context.objects.namespaces[each.schema],
            reltype=each.type_oid, relowner=context.roles.owner(record), relacl=context.roles.acl(record),
            relam=INDEX_METHODS[each.source.method] if each.kind == "i" else HEAP_OID * (each.kind == "r"),
            relfilenode=each.oid * (each.kind not in "vc"),
            reltuples=-1.0, relhasindex=bool(each.indexes), relkind=each.kind,
            relpersistence="t" if is_temporary(each.stored_name) else "p",
            relnatts=len(each.attributes), relchecks=sum(constraint.kind == "c" for constraint in each.constraints),
            relhasrules=each.kind == "v", relhastriggers=each.has_triggers, relispopulated=True,
            relreplident="d" if each.kind == "r" and each.source else "n", reloptions=_options(each),
            relrowsecurity=each.has_row_security,
        )  # fmt: skip


def _options(relation: Relation) -> Array | None:
    """Return the storage parameters. A table shows those of its primary key, which may be hidden."""
    count = relation.source.bucket_count if relation.kind in "ri" and relation.source else 0
    return Array((f"{BUCKET_COUNT}={count}",)) if count else None


def _collation(attribute: Attribute) -> int:
    of_type = find_type(attribute.type_oid).collation
    return of_type and COLLATIONS.get(attribute.column.collation, of_type)


def _attributes(_: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    with_default = {(table, attribute.number) for table, attribute in group.defaults.values()}
    for relation in group.relations.values():
        is_table = relation.kind == "r"
        for attribute in index_attributes(relation) if relation.kind == "i" else relation.attributes:
            number, column, type_oid, modifier = attribute
            base, domain = find_type(type_oid), attribute.domain
            kind, modifier = (base, modifier) if domain is None else (domain, -1)
            yield dict(
                attrelid=relation.oid, attname=column.name, atttypid=kind.oid, attlen=kind.length, attnum=number,
                attcacheoff=-1, atttypmod=modifier, attndims=int(kind.element is not None), attbyval=kind.by_value,
                attalign=kind.alignment, attstorage=kind.storage, attnotnull=column.not_null and relation.kind != "i",
                atthasdef=(relation, number) in with_default, attidentity=identity_code(column) if is_table else "",
                attgenerated="s" if column.generated and is_table else "", attislocal=True,
                attcollation=_collation(attribute),
            )  # fmt: skip


def _defaults(_: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for oid, (table, attribute) in group.defaults.items():
        yield dict(oid=oid, adrelid=table.oid, adnum=attribute.number, adbin=node_tree("DEFAULT", oid))


def _index_option(index: Index, offset: int) -> int:
    return (offset in index.descending) | index.has_nulls_first(offset) << 1


def _indexes(_: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for table in group.tables:
        for each in table.indexes:
            index = each.source
            types = [attribute.type_oid for attribute in each.attributes[: len(index.columns)]]
            numbers = [
                position + 1 if position < FIRST_EXPRESSION else 0 for position in index.columns + index.included
            ]
            is_unusable = is_unbuilt(table.source, index) or validity_of(table.source, index) is not Validity.READY
            classes = zip_longest(types, index.operator_classes, supported_classes(table.source, index))
            yield dict(
                indexrelid=each.oid, indrelid=table.oid, indnatts=len(numbers), indnkeyatts=len(types),
                indisunique=index.declared_unique and not index.exclusion, indisexclusion=bool(index.exclusion),
                indisprimary=index.is_primary, indimmediate=not index.deferrable,
                indisready=True, indcheckxmin=is_unusable,
                indisvalid=not index.building, indislive=True, indnullsnotdistinct=index.nulls_not_distinct,
                indkey=vector(numbers),
                indcollation=vector(list(map(_collation, each.attributes[: len(types)]))),
                indclass=vector(list(starmap(operator_class, classes))),
                indoption=vector([_index_option(index, offset) for offset in range(len(types))]),
                indexprs=node_tree("KEYS", each.oid) if index.expressions else None,
                indpred=node_tree("PREDICATE", each.oid) if index.predicate else None,
            )  # fmt: skip


def _constraints(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for oid, (type_oid, name, _) in group.domain_checks.items():
        yield dict(
            oid=oid, conname=name, contype="c", convalidated=True, contypid=type_oid,
            connamespace=context.objects.namespace_oid(context.objects.user_types[type_oid].name),
            confupdtype=" ", confdeltype=" ", confmatchtype=" ", conislocal=True, conbin=node_tree("CHECK", oid),
        )  # fmt: skip
    for each in group.constraints.values():
        source, columns = each.source, constraint_columns(each)
        row: dict[str, Value] = dict(
            oid=each.oid, conname=each.name, contype=each.kind,
            connamespace=context.objects.namespaces[each.table.schema],
            convalidated=each.kind in "pux" or source.validated, conrelid=each.table.oid,
            conindid=each.index.oid if each.index else 0, confupdtype=" ", confdeltype=" ", confmatchtype=" ",
            conislocal=True, connoinherit=each.kind != "c", conkey=Array(columns) if columns else None,
            conbin=node_tree("CHECK", each.oid) if each.kind == "c" else None,
        )  # fmt: skip
        if each.kind != "c":
            row.update(condeferrable=source.deferrable, condeferred=source.initially_deferred)
        if each.kind == "f":
            row.update(
                confrelid=each.parent.oid if each.parent else 0, confkey=Array(each.parent_columns),
                confupdtype=ACTION_CODES[source.on_update], confdeltype=ACTION_CODES[source.on_delete],
                confmatchtype="f" if source.match_full else "s",
            )  # fmt: skip
        yield row


def _sequences(_: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for each in group.sequences:
        source = each.source
        yield dict(
            seqrelid=each.oid, seqtypid=sequence_type(each), seqstart=source.start, seqincrement=source.increment,
            seqmax=source.maximum, seqmin=source.minimum, seqcache=source.cache, seqcycle=source.cycle,
        )  # fmt: skip


def _rules(_: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for oid, view in group.rules.items():
        yield dict(
            oid=oid, rulename="_RETURN", ev_class=view.oid, ev_type="1", ev_enabled="O", is_instead=True, ev_qual="<>",
            ev_action=node_tree("QUERY", view.oid),
        )  # fmt: skip


def _descriptions(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    yield from routines.descriptions(group)
    if group.is_builtin:
        yield dict(objoid=NAMESPACES[PUBLIC], classoid=PG_NAMESPACE, description=PUBLIC_COMMENT)
    for schema in (each for each in group.schemas if each.comment):
        yield dict(objoid=context.objects.namespaces[schema.name], classoid=PG_NAMESPACE, description=schema.comment)
    for each in group.relations.values():
        columns = () if each.kind == "i" else each.attributes
        for number, comment in ((0, each.comment), *((column.number, column.column.comment) for column in columns)):
            if comment:
                yield dict(objoid=each.oid, classoid=PG_CLASS, objsubid=number, description=comment)
    for types in (group.enums, group.user_types):
        for oid in types:
            if comment := types[oid].comment:
                yield dict(objoid=oid, classoid=PG_TYPE, description=comment)
    for name in group.extensions:
        yield dict(objoid=EXTENSIONS[name].oid, classoid=PG_EXTENSION, description=EXTENSIONS[name].description)
    for constraint in group.constraints.values():
        if constraint.comment:
            yield dict(objoid=constraint.oid, classoid=PG_CONSTRAINT, description=constraint.comment)


def _dependencies(context: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    names = ("classid", "objid", "refclassid", "refobjid", "refobjsubid", "deptype")
    for source in (_relation_dependencies, _member_dependencies, _type_dependencies, routines.dependencies):
        yield from (dict(zip(names, each, strict=True)) for each in source(context.objects, group))


def _type_dependencies(objects: CatalogObjects, group: ObjectGroup) -> Iterator[tuple[Value, ...]]:
    for oid, descriptor in group.user_types.items():
        for used in dict.fromkeys(each.id for each in nested_types(descriptor.declared) if each.id != descriptor.id):
            yield PG_TYPE, oid, PG_TYPE, FIRST_OBJECT_OID + used, 0, "n"
        for named in filter(None, map(objects.find, dict.fromkeys(named_by_type(descriptor)))):
            yield PG_TYPE, oid, PG_CLASS, named.oid, 0, "n"
    for oid in group.composites:
        yield PG_CLASS, oid, PG_TYPE, oid, 0, "i"
    for oid in group.types.keys() & group.row_types.keys():
        yield PG_TYPE, oid, PG_CLASS, oid, 0, "i"
        yield PG_TYPE, objects.types[oid].array_oid, PG_TYPE, oid, 0, "i"
    for oid in (*group.enums, *group.user_types):
        yield PG_TYPE, oid, PG_NAMESPACE, objects.namespaces[type_schema(objects.types[oid])], 0, "n"
        yield PG_TYPE, objects.types[oid].array_oid, PG_TYPE, oid, 0, "i"
    for relation in (*group.tables, *group.views):
        for each in relation.attributes:
            if (oid := int(each.domain.oid if each.domain else each.type_oid)) in objects.types:
                yield PG_CLASS, relation.oid, PG_TYPE, oid, 0, "n"


def _relation_dependencies(objects: CatalogObjects, group: ObjectGroup) -> Iterator[tuple[Value, ...]]:
    for each in (*group.tables, *group.views, *group.sequences):
        yield PG_CLASS, each.oid, PG_NAMESPACE, objects.namespaces[each.schema], 0, "n"
        if each.owner is not None:
            table, attribute = each.owner
            yield (
                PG_CLASS,
                each.oid,
                PG_CLASS,
                table.oid,
                attribute.number,
                "i" if identity_code(attribute.column) else "a",
            )
        for index in each.indexes:
            if not (index.source.is_primary or index.source.constraint):
                positions = (*index.source.columns, *index.source.included, *index.source.inputs)
                for number in dict.fromkeys(
                    position + 1 if position < FIRST_EXPRESSION else 0 for position in positions
                ):
                    yield PG_CLASS, index.oid, PG_CLASS, each.oid, number, "a"
    for oid, view in group.rules.items():
        yield PG_REWRITE, oid, PG_CLASS, view.oid, 0, "i"
        names = dict.fromkeys((*view.source.dependencies, *named_by_view(view.source)))
        for source in filter(None, map(objects.find, names)):
            yield PG_REWRITE, oid, PG_CLASS, source.oid, 0, "n"
        for key in dict.fromkeys(_grouped_keys(view, objects)):
            yield PG_REWRITE, oid, PG_CONSTRAINT, key.oid, 0, "n"


def _member_dependencies(objects: CatalogObjects, group: ObjectGroup) -> Iterator[tuple[Value, ...]]:
    for oid, (table, attribute) in group.defaults.items():
        yield PG_ATTRDEF, oid, PG_CLASS, table.oid, attribute.number, "a"
        for named in filter(None, map(objects.find, default_relations(attribute.column))):
            yield PG_ATTRDEF, oid, PG_CLASS, named.oid, 0, "n"
    for oid, each in group.constraints.items():
        for number in constraint_columns(each):
            yield PG_CONSTRAINT, oid, PG_CLASS, each.table.oid, number, "a"
        if each.parent is not None:
            for number in each.parent_columns:
                yield PG_CONSTRAINT, oid, PG_CLASS, each.parent.oid, number, "n"
        if each.index is not None and each.kind == "f":
            yield PG_CONSTRAINT, oid, PG_CLASS, each.index.oid, 0, "n"
        elif each.index is not None:
            yield PG_CLASS, each.index.oid, PG_CONSTRAINT, oid, 0, "i"


def _grouped_keys(view: Relation, objects: CatalogObjects) -> Iterator[Constraint]:
    """Yield the primary keys without which the view's query would be invalid.

    A view needs a key if it groups by it and uses other columns of its table. pg_dump creates keys after the data, and
    must know to postpone such a view. The keys are found in the view's syntax. A key that is reported needlessly only
    postpones the view too.
    """
    if "group" not in view.source.text.lower():
        return
    for select in find_nodes(parse_view_query(view.source.text), ast.Select):
        keys = [_group_key(select, each) for each in select.group_by]
        used = _outside_aggregates((select.outputs, select.having, select.order_by)) if keys else []
        for name in find_nodes((select.source, select.joins), ast.TableName) if used else ():
            table = objects.find(name.name)
            if table is not None and _column_numbers(used, table, name.alias) - (
                grouped := _column_numbers(keys, table, name.alias)
            ):
                yield from (each for each in table.constraints if each.kind == "p" and grouped >= set(each.columns))


def _group_key(select: ast.Select, key: ast.Expression) -> ast.Expression:
    """Return the output that an item of GROUP BY gives by its position or alias, or else the item."""
    for number, output in enumerate(select.outputs, 1):
        if isinstance(key, ast.Constant) and key.value == number:
            return output.expression
        if isinstance(key, ast.Column) and not key.table and key.name == output.alias:
            return output.expression
    return key


def _outside_aggregates(node: object) -> list[ast.Expression]:
    found: list[ast.Expression] = []

    def visit(each: object) -> object:
        if isinstance(each, (ast.Column, ast.Star)):
            found.append(each)
        return each if isinstance(each, ast.Call) and each.name in (*AGGREGATES, "array_agg") else None

    rewrite(node, visit)
    return found


def _column_numbers(nodes: list[ast.Expression], table: Relation, alias: str) -> set[int]:
    """Return the numbers of the table's columns that are among the nodes."""
    own = [each for each in nodes if isinstance(each, (ast.Column, ast.Star)) and each.table in ("", alias)]
    names = {each.name if isinstance(each, ast.Column) else None for each in own}
    return {each.number for each in table.attributes if None in names or each.column.name in names}


ROW_SOURCES = (
    KeyedSource("pg_namespace", _namespaces, Lifetime.ROLES),
    KeyedSource("pg_class", classes, Lifetime.ROLES),
    KeyedSource("pg_attribute", _attributes),
    KeyedSource("pg_attrdef", _defaults),
    KeyedSource("pg_index", _indexes),
    KeyedSource("pg_constraint", _constraints),
    KeyedSource("pg_sequence", _sequences),
    KeyedSource("pg_rewrite", _rules),
    KeyedSource("pg_description", _descriptions),
    KeyedSource("pg_depend", _dependencies),
)
