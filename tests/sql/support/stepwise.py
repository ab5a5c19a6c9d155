"""The arithmetic of release 0.7.0, which rounds the result of each operator."""

from contextlib import contextmanager

import pytest


@contextmanager
def stepwise_arithmetic(engine):
    """Bind statements without formulas during a block."""
    engine.schemas.forget()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("argosy.sql.planner.argosy_rules.join_operands", lambda node, bound: bound)
        yield
    engine.schemas.forget()
