"""The verification of a plan after every rule. The product verifies only the finished plan."""

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.optimizer.verification.fields import verify
from tests.shortcuts.patching import wrap


def rule_name(rule) -> str:
    return getattr(rule, "func", rule).__name__


def verify_after_every_rule(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make a rule fail if it leaves an invalid plan, or changes the columns of the result."""

    def apply_checked(apply_rule, root, rule):
        rewritten = apply_rule(root, rule)
        try:
            columns = verify(rewritten)
        except SqlError as error:
            raise AssertionError(f"after {rule_name(rule)}: {error}") from error
        assert columns == getattr(root, "fields", columns), f"{rule_name(rule)} has changed the result's columns"
        return rewritten

    wrap(monkeypatch, "sql.optimizer.optimizer:apply_rule", apply_checked)
