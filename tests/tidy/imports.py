"""Checks which modules import which libraries, and that the project imports itself through `argosy`."""

import ast
import re
import sys
from collections.abc import Iterator
from fnmatch import fnmatchcase
from pathlib import Path

from tests.tidy.owners import OWNERS
from tests.tidy.sources import LINKED_FOLDERS, PACKAGES, modules, parse


def imported(tree: ast.Module) -> Iterator[tuple[int, str]]:
    """Yield the line and full module name of every import, including those inside functions."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            for name in node.names:
                yield node.lineno, name.name
        elif isinstance(node, ast.ImportFrom):
            yield node.lineno, "." * node.level + (node.module or "")


def foreign_imports(root: Path) -> list[str]:
    """Find imports of a library outside the modules that own it, and of libraries that have no owner."""
    findings = []
    for name, path in modules(root, *PACKAGES):
        for line, module in imported(parse(path)):
            top = module.split(".")[0]
            if top in PACKAGES:
                continue
            if module.startswith("."):
                findings.append(f"{name}:{line}: relative import: write the full name")
            elif top not in OWNERS:
                if top not in sys.stdlib_module_names:
                    findings.append(f"{name}:{line}: {top} has no owner: add it to tests/tidy/owners.py")
            elif not any(fnmatchcase(name, pattern) for pattern in OWNERS[top]):
                owners = ", ".join(OWNERS[top]) or "no module"
                findings.append(f"{name}:{line}: imports {top}, which belongs to {owners}")
    return findings


def core_imports(root: Path) -> list[str]:
    """Find imports of the Raft core that are neither its own modules nor the standard library."""
    findings = []
    for name, path in modules(root, "node/raft"):
        for line, module in imported(parse(path)):
            inside = module == "argosy.node.raft" or module.startswith("argosy.node.raft.")
            if not inside and module.split(".")[0] not in sys.stdlib_module_names:
                findings.append(f"{name}:{line}: the Raft core imports {module}: it may use only the standard library")
    return findings


def root_name_imports(root: Path) -> list[str]:
    """Find imports of a root folder by its own name, which would load its modules a second time."""
    return [
        f"{name}:{line}: imports {module}: import it through the argosy package"
        for name, path in modules(root)
        for line, module in imported(parse(path))
        if module.split(".")[0] in LINKED_FOLDERS
    ]


def lazy_names_in_dataclasses(root: Path) -> list[str]:
    """Find the lazy imports that `dataclass` resolves. In a cycle of imports, that fails on Python 3.15.0."""
    findings = []
    for name, path in modules(root, *PACKAGES):
        tree = parse(path)
        imports = [node for node in tree.body if getattr(node, "is_lazy", False)]
        lazy = {each.asname or each.name.partition(".")[0] for node in imports for each in node.names}
        for node in ast.walk(tree) if lazy else ():
            if isinstance(node, ast.ClassDef) and any("dataclass" in ast.unparse(each) for each in node.decorator_list):
                for field in node.body:
                    text = getattr(getattr(field, "annotation", None), "value", None)
                    if isinstance(text, str) and (first := re.match(r"\s*(\w*)", text)[1]) in lazy:
                        findings.append(f"{name}:{field.lineno}: dataclass resolves {first}: import it for types only")
    return findings


def imports_between_tests(root: Path) -> list[str]:
    """Find imports of test files. Only the runner of mutants may have them, because it runs those tests."""
    return [
        f"{name}:{line}: imports {module}: move what they share into a support module"
        for name, path in modules(root, "tests")
        for line, module in imported(parse(path))
        if module.rpartition(".")[2].startswith("test_") and name != "tests/mutants/scenarios.py"
    ]
