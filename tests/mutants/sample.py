"""The choice of mutants for a release: those in functions that have changed."""

import ast
import subprocess
from functools import cache

from tests.mutants.mutant import ROOT, Mutant


@cache
def text_at(commit: str, path: str) -> str:
    """Return a file's text at a commit, or "" if it did not exist."""
    return subprocess.run(["git", "show", f"{commit}:{path}"], cwd=ROOT, capture_output=True, text=True).stdout


def patched_code(mutant: Mutant) -> str:
    """Return the lines that a mutant replaces, with the whole of each function that contains one."""
    text = (ROOT / mutant.path).read_text()
    first = text.count("\n", 0, text.index("\n" + mutant.before)) + 2
    last = first + len(mutant.before.splitlines()) - 1
    for node in ast.walk(ast.parse(text)):
        is_function = isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        if is_function and node.lineno <= last and first <= node.end_lineno:
            first = min(first, node.lineno)
            last = max(last, node.end_lineno)
    return "\n".join(text.split("\n")[first - 1 : last])


def changed_since(commit: str, mutants: list[Mutant]) -> list[Mutant]:
    """Return the mutants that are new since a commit, or whose code has changed."""
    return [
        each
        for each in mutants
        if each.name not in text_at(commit, f"tests/mutants/{each.part}.txt")
        or patched_code(each) not in text_at(commit, each.path)
    ]
