"""Checks of exception handlers: none waits in code that can be compiled, and none hides a failed evaluation."""

import ast
from collections.abc import Iterator
from pathlib import Path

from tests.tidy.sources import modules, parse

FOLDERS = ("sql_lite_frontend/session", "sql_lite_frontend/postgres", "sql_lite_frontend/executor")
EVALUATING_FOLDERS = ("executor", "expression", "optimizer", "session")
CATCHING_NAMES = {"SqlError", "ArgosyError", "OPERATION_ERRORS", "Exception", "BaseException"}
# The functions that need no `Recovery`, by their reason.
EXEMPT = {
    "It has no session, so it runs no stored code.": """
        executor/executable:first_key executor/statistics/summary:_evaluate executor/statistics/summary:_summarize_terms
        executor/writes/change:_is_valid integrity/rows:damage_of optimizer/conditions:_prefix
        optimizer/estimates/knowledge:_evaluate optimizer/filter_pushdown:fold optimizer/inverted:lookup_share
        planner/pg_rules/forms:is_valid session/templates:bind session/point_query:key
        executor/validity/comparison:unless_failing
    """,
    "It evaluates no expression of a statement.": """
        executor/references/enforcement:refuse_children executor/references/links:__init__
        executor/statistics/cache:_try_refresh executor/statistics/cache:_try_confirm
        executor/statistics/cache:_try_store session/loading:reclaim session/planning:_build_plan
        session/routines/dependencies:_broken executor/validity/schedule:needs_check executor/validity/schedule:advance
        executor/validity/schedule:finish executor/validity/schedule:_step executor/validity/schedule:compare_page
    """,
    "It raises the error later, or undoes the whole statement.": """
        executor/query/interleaving:_until_read
        session/planned:_run_presumed session/statement_runs:run_statement session/transactions/attempts:run
        session/transactions/machine:commit session/session:insert_together
    """,
}


def waits_in_handlers(root: Path) -> list[str]:
    """Find `yield` inside `except` and `finally`."""
    findings = []
    for name, path in modules(root, *FOLDERS):
        blocks = [each for each in ast.walk(parse(path)) if isinstance(each, ast.Try)]
        for part in (part for block in blocks for part in (*block.handlers, *block.finalbody)):
            waits = [each for each in ast.walk(part) if isinstance(each, ast.Yield | ast.YieldFrom)]
            findings += [f"{name}:{each.lineno}: yield inside except or finally" for each in waits]
    return findings


def errors_caught_without_undo(root: Path) -> list[str]:
    """Find the handlers that can go on after a `SqlError`, in the modules that evaluate expressions."""
    exempt = {each for functions in EXEMPT.values() for each in functions.split()}
    findings = []
    for name, path in modules(root, "sql_lite_frontend"):
        module = name.removeprefix("sql_lite_frontend/").removesuffix(".py")
        if not module.startswith(EVALUATING_FOLDERS) and "expression.compiler" not in path.read_text(encoding="utf-8"):
            continue
        findings += [
            f"{name}:{line}: {function} catches SqlError without an undo; use Recovery, or add it to EXEMPT"
            for function, line in _handlers(parse(path), "")
            if f"{module}:{function}" not in exempt
        ]
    return findings


def _handlers(node: ast.AST, function: str) -> Iterator[tuple[str, int]]:
    for child in ast.iter_child_nodes(node):
        if _swallows(child):
            yield function, child.lineno
        yield from _handlers(child, child.name if isinstance(child, ast.FunctionDef) else function)


def _swallows(node: ast.AST) -> bool:
    if isinstance(node, ast.Call):
        return getattr(node.func, "id", "") == "suppress" and _names_sql_error(node)
    if not isinstance(node, ast.ExceptHandler) or (node.type and not _names_sql_error(node.type)):
        return False
    leaves = any(isinstance(each, ast.Return | ast.Continue | ast.Break) for each in ast.walk(node))
    return leaves or not isinstance(node.body[-1], ast.Raise)


def _names_sql_error(node: ast.AST) -> bool:
    return any(isinstance(each, ast.Name) and each.id in CATCHING_NAMES for each in ast.walk(node))
