"""The result of EXPLAIN, as lines of text or as JSON."""

import json
from typing import Any

from argosy.sql.base.datatypes.pg_types import named_type
from argosy.sql.base.types import TypeInfo
from argosy.sql.parser import ast
from argosy.sql.postgres.statements import TEXT
from argosy.sql.session.result import Result
from argosy.sql.statements.explain.advice import SUGGESTION_PREFIX

EXPLAIN_COLUMNS = ("QUERY PLAN",)
JSON = named_type("json").info


def explain_types(statement: ast.Explain) -> tuple[TypeInfo, ...]:
    """Return the type of the result's column."""
    return (JSON if statement.as_json else TEXT,)


def plan_as_json(statement: ast.Explain, result: Result) -> Result:
    """Turn the indented lines of a plan and their estimates into one value that is nested as PostgreSQL's is."""
    rows = result.next_nowait() or []
    lines = [line for line, _ in rows]
    summary: dict[str, object] = {"Summary": lines.pop()} if statement.analyze else {}
    if suggestions := [each.removeprefix(SUGGESTION_PREFIX) for each in lines if each.startswith(SUGGESTION_PREFIX)]:
        summary["Suggested Indexes"] = suggestions
        del lines[-len(suggestions) :]
    path: list[dict[str, Any]] = []
    shift = 0
    for line, estimate in rows[: len(lines)]:
        node = {"Node Type": line.lstrip(" ")}
        if estimate is not None:
            node["Plan Rows"] = estimate
        depth = (len(line) - len(node["Node Type"])) // 2
        if path and not depth:  # Uncorrelated subqueries follow the main plan. They become children of its root.
            shift = 1
        del path[depth + shift :]
        if path:
            path[-1].setdefault("Plans", []).append(node)
        path.append(node)
    text = json.dumps([{"Plan": path[0], **summary}], indent=2, ensure_ascii=False)
    return Result(EXPLAIN_COLUMNS, first_batch=[(text,)], column_types=(JSON,))
