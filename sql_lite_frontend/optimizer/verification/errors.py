"""The error for a plan that fails its verification."""

from argosy.sql.base.errors import SqlError


def invalid_plan(part: object, problem: str) -> SqlError:
    """Return the internal error for a part of a plan. `problem` completes a sentence about that part."""
    message = f"internal error: the plan is invalid, because its {type(part).__name__} {problem}"
    return SqlError("XX000", message, hint="write the statement in another form, and report it as a fault of Argosy")
