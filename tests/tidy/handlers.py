"""Checks that the code which is or can be compiled does not wait while it handles an exception."""

import ast
from pathlib import Path

from tests.tidy.sources import modules, parse

FOLDERS = ("sql_lite_frontend/session", "sql_lite_frontend/postgres", "sql_lite_frontend/executor")


def waits_in_handlers(root: Path) -> list[str]:
    """Find `yield` inside `except` and `finally`."""
    findings = []
    for name, path in modules(root, *FOLDERS):
        blocks = [each for each in ast.walk(parse(path)) if isinstance(each, ast.Try)]
        for part in (part for block in blocks for part in (*block.handlers, *block.finalbody)):
            waits = [each for each in ast.walk(part) if isinstance(each, ast.Yield | ast.YieldFrom)]
            findings += [f"{name}:{each.lineno}: yield inside except or finally" for each in waits]
    return findings
