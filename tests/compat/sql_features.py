"""The SQL features that the catalog can refer to, with the cluster version that each declares."""

from dataclasses import fields, is_dataclass

from argosy.node.protocol.versions import FIRST_VERSION
from argosy.sql.base.datatypes.builtin.enums import EnumType
from argosy.sql.base.datatypes.registry import REGISTERED_TYPES
from argosy.sql.base.datatypes.user_types import TypeDescriptor
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.system.extensions import EXTENSIONS
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.storage import descriptors, routines
from argosy.sql.storage.terms import OPERATOR_CLASSES


def declared_versions() -> dict[str, int]:
    """Return the `since` of each feature, by its description."""
    entries = [(f"type {each}", each) for each in REGISTERED_TYPES]
    entries += [(f"operator class {name}", each) for name, each in OPERATOR_CLASSES.items()]
    entries += [(f"extension {name}", each) for name, each in EXTENSIONS.items()]
    for dialect in Dialect:
        registry = rules_of(dialect).functions
        prefix = f"{dialect.name.lower()} function"
        entries += [(f"{prefix} {name}", each) for name, each in registry.special.items()]
        entries += [(f"{prefix} {name}", each) for name, forms in registry.forms.items() for each in forms]
        for name, overloads in registry.overloads.items():
            for each in overloads:
                entries.append((f"{prefix} {name}({', '.join(kind.name for kind in each.arguments)})", each.function))
    versions = _field_versions()
    for name, entry in entries:
        versions[name] = min(versions.get(name, entry.since), entry.since)
    return versions


def _field_versions() -> dict[str, int]:
    classes = [EnumType, TypeDescriptor]
    for module in (descriptors, routines):
        classes += [each for each in vars(module).values() if is_dataclass(each) and each.__module__ == module.__name__]
    return {
        f"field {owner.__name__}.{each.name}": each.metadata.get("since", _class_version(owner))
        for owner in classes
        for each in fields(owner)
    }


def _class_version(owner: type) -> int:
    since = getattr(owner, "since", None)
    return since if isinstance(since, int) else FIRST_VERSION
