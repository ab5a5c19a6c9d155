"""The conditions under which the arguments of CASE and COALESCE are evaluated.

Subqueries run before the expression that contains them. One with an effect, such as a call of `setval`, must not run
for a branch that is not taken, so its plan gets the condition of that branch.
"""

from collections import Counter
from collections.abc import Container, Iterator

from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Operation


def branch_conditions(choice: Operation, holders: Container[Expression]) -> Iterator[tuple[Expression, Expression]]:
    """Yield each of `holders` that only one later argument uses, with the condition under which it is reached.

    A volatile condition cannot be evaluated a second time, so it is left out with all that follow it.
    """
    used = [
        dict.fromkeys(part for part in nodes.walk(each) if not isinstance(part, Operation) and part in holders)
        for each in choice.arguments
    ]
    counts = Counter(holder for each in used for holder in each)
    earlier_failed: list[Expression] = []
    for position, argument in enumerate(choice.arguments):
        is_result = choice.name == "case" and position % 2
        tests = [*earlier_failed, choice.arguments[position - 1]] if is_result else earlier_failed
        if any(map(nodes.is_volatile, tests[-1:])):
            return
        for holder in used[position]:
            if counts[holder] == 1 and (condition := nodes.conjoin(*(_test("is_true", each) for each in tests))):
                yield holder, condition
        if choice.name == "coalesce":
            earlier_failed.append(_test("is_null", argument))
        elif is_result:
            earlier_failed.append(_test("not", _test("is_true", tests[-1])))


def row_limit(condition: Expression) -> Expression:
    """Return a LIMIT that is absent if the condition holds, and otherwise is 0, so that the query does not start."""
    return Operation("case", (condition, Constant(None, Type.INTEGER), Constant(0, Type.INTEGER)), Type.INTEGER, True)


def _test(name: str, value: Expression) -> Expression:
    return Operation(name, (value,), Type.BOOLEAN, False)
