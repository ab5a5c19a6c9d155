"""Checks that each function fits on one screen."""

import ast
from pathlib import Path

from tests.tidy.sources import PACKAGES, modules, parse

FUNCTION_LINES_MAX = 50


def long_functions(root: Path) -> list[str]:
    """Find functions in the packages that exceed the limit."""
    findings = []
    for name, path in modules(root, *PACKAGES):
        for node in ast.walk(parse(path)):
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                lines = (node.end_lineno or node.lineno) - node.lineno + 1
                if lines > FUNCTION_LINES_MAX:
                    findings.append(
                        f"{name}:{node.lineno}: {node.name} has {lines} lines, at most {FUNCTION_LINES_MAX}"
                    )
    return findings
