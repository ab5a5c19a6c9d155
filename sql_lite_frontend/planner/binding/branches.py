"""The conditions under which the arguments of CASE and COALESCE are evaluated.

Subqueries run before the expression that contains them. One with an effect, such as a call of `setval`, must not run
for a branch that is not taken, so its plan gets the condition of that branch.
"""

from collections import Counter
from collections.abc import Container, Iterable, Iterator

from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Operation


def branch_conditions(choice: Operation, holders: Container[Expression]) -> Iterator[tuple[Expression, Expression]]:
    """Yield each of `holders` that only one later argument uses, with the condition under which it is reached.

    A volatile condition cannot be evaluated a second time, so it is left out with all that follow it.
    """
    used = _exclusive_holders(choice.arguments, holders)
    earlier_failed: list[Expression] = []
    for position, argument in enumerate(choice.arguments):
        is_result = choice.name == "case" and position % 2
        tests = [*earlier_failed, choice.arguments[position - 1]] if is_result else earlier_failed
        if any(map(nodes.is_volatile, tests[-1:])):
            return
        if used[position] and (condition := nodes.conjoin(*(_test("is_true", each) for each in tests))):
            yield from ((holder, condition) for holder in used[position])
        if choice.name == "coalesce":
            earlier_failed.append(_test("is_null", argument))
        elif is_result:
            earlier_failed.append(_test("not", _test("is_true", tests[-1])))


def _exclusive_holders(arguments: Iterable[Expression], holders: Container[Expression]) -> list[list[Expression]]:
    """Return, for each argument, the holders that no other argument uses."""
    used = [
        dict.fromkeys(part for part in nodes.walk(each) if not isinstance(part, Operation) and part in holders)
        for each in arguments
    ]
    counts = Counter(holder for each in used for holder in each)
    return [[holder for holder in each if counts[holder] == 1] for each in used]


def row_limit(condition: Expression) -> Expression:
    """Return a LIMIT that is absent if the condition holds, and otherwise is 0, so that the query does not start."""
    return Operation("case", (condition, Constant(None, Type.INTEGER), Constant(0, Type.INTEGER)), Type.INTEGER, True)


def _test(name: str, value: Expression) -> Expression:
    return Operation(name, (value,), Type.BOOLEAN, False)
