"""The tables of pg_catalog that describe enum labels and extensions."""

from collections.abc import Iterator

from argosy.sql.base.system.extensions import EXTENSIONS
from argosy.sql.base.system.relations import PG_CATALOG
from argosy.sql.system.context import SystemContext
from argosy.sql.system.groups import ObjectGroup
from argosy.sql.system.objects import NAMESPACES, OWNER_OID
from argosy.sql.system.rows.registry import KeyedSource, Row, RowSource


def _labels(_: SystemContext, group: ObjectGroup) -> Iterator[Row]:
    for oid, (type_oid, position, label) in group.labels.items():
        yield dict(oid=oid, enumtypid=type_oid, enumsortorder=float(position), enumlabel=label)


def _extensions(context: SystemContext) -> Iterator[Row]:
    for name in context.objects.extensions:
        oid, version, *_ = EXTENSIONS[name]
        yield dict(oid=oid, extname=name, extowner=OWNER_OID, extnamespace=NAMESPACES[PG_CATALOG], extversion=version)


def _available_extensions(context: SystemContext) -> Iterator[Row]:
    for name, (_, version, description, _) in EXTENSIONS.items():
        installed = name in context.objects.extensions
        yield dict(
            name=name, default_version=version, installed_version=version if installed else None, comment=description,
            version=version, installed=installed, superuser=False, trusted=True, relocatable=False, schema=PG_CATALOG,
        )  # fmt: skip


ROW_SOURCES = (
    KeyedSource("pg_enum", _labels),
    RowSource("pg_extension", _extensions),
    RowSource("pg_available_extensions pg_available_extension_versions", _available_extensions),
)
