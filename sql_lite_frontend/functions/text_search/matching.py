"""The evaluation of a query against a document, or against a stretch of one."""

from collections.abc import Iterable, Iterator, Sequence, Set
from operator import not_
from typing import NamedTuple

from argosy.sql.base.datatypes.text_search.queries import OR, Connective, Operand, fold, operands, parse_query
from argosy.sql.base.datatypes.text_search.vectors import Positions, Vector
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced

STEPS_MAX = 10_000_000


class Hit(NamedTuple):
    """A position in a document, and the indexes of the operands that its lexeme satisfies."""

    position: int
    operands: Sequence[int]


class _Places(NamedTuple):
    """The positions at which the matches of a subquery end, or with `is_inverted` all others.

    A match starts `width` positions earlier. `ends` is None if a lexeme has no positions, and then no phrase matches.
    `is_true` is the subquery's value outside a phrase.
    """

    is_true: bool
    ends: Set[int] | None
    is_inverted: bool = False
    width: int = 0

    @property
    def is_nowhere(self) -> bool:
        return self.ends is not None and not self.ends and not self.is_inverted

    def negated(self) -> "_Places":
        return _Places(not self.is_true, self.ends, not self.is_inverted, self.width)


def _join_truths(node: Connective, left: bool, right: bool) -> bool:
    return left or right if node is OR else left and right


def _intersect(left: Set[int], left_inverted: bool, right: Set[int], right_inverted: bool) -> Set[int]:
    """Intersect two sets or their complements. The result is a complement if both are."""
    if left_inverted:
        return left | right if right_inverted else right - left
    return left - right if right_inverted else left & right


def allows(operand: Operand, weight: int) -> bool:
    """Return whether an operand matches its lexeme at a position of this weight."""
    return not operand.weights or bool(operand.weights >> weight & 1)


class Search:
    """One function call's use of a query. Its work can be the product of two sizes, so it has a budget of steps."""

    def __init__(self, text: str) -> None:
        self.query = parse_query(text)
        self.operands = operands(self.query)
        self._has_phrase = any(isinstance(each, Connective) and each.distance is not None for each in self.query)
        self._steps = 0

    def spend(self, steps: int) -> None:
        """Count work. Raises 54000."""
        self._steps += steps
        if self._steps > STEPS_MAX:
            message = f"the tsquery needs more than {STEPS_MAX} steps for one document"
            raise SqlError("54000", message, hint="search for fewer words or longer prefixes")

    def entries(self, vector: Vector, operand: Operand) -> Iterator[tuple[str, Positions]]:
        """Yield the lexemes that an operand stands for, with their positions of all weights."""
        for lexeme in paced(vector.find(operand.lexeme, operand.is_prefix)):
            positions = vector[lexeme]
            self.spend(1 + len(positions))
            yield lexeme, positions

    def matches(self, vector: Vector) -> bool:
        """Return whether a document satisfies the query."""
        return bool(self.query) and self._holds(self._positions(vector, each) for each in self.operands)

    def hits_needed(self, hits: Iterable[Hit]) -> int:
        """Return the least number of leading hits that satisfy the query, or 0 if no number does."""
        found: list[set[int]] = [set() for _ in self.operands]
        self.spend(len(found))
        for count, hit in paced(enumerate(hits, 1)):
            self.spend(len(hit.operands))
            can_change = self._has_phrase or not all(found[each] for each in hit.operands)
            for each in hit.operands:
                found[each].add(hit.position)
            if can_change and self._holds(found):
                return count
        return 0

    def _positions(self, vector: Vector, operand: Operand) -> set[int] | None:
        found: set[int] = set()
        for _, positions in self.entries(vector, operand):
            if not positions:
                return None
            found.update(position for position, weight in positions.items() if allows(operand, weight))
        return found

    def _holds(self, found: Iterable[Set[int] | None]) -> bool:
        self.spend(len(self.query))
        if not self._has_phrase:
            return fold(self.query, (each is None or bool(each) for each in found), not_, _join_truths)
        places = (_Places(each is None or bool(each), each) for each in found)
        return fold(self.query, places, _Places.negated, self._join).is_true

    def _join(self, node: Connective, left: _Places, right: _Places) -> _Places:
        is_true = node.distance is None and _join_truths(node, left.is_true, right.is_true)
        if not _join_truths(node, not left.is_nowhere, not right.is_nowhere):
            return _Places(is_true, frozenset())
        if left.ends is None or right.ends is None:
            return _Places(is_true, None)
        self.spend(len(left.ends) + len(right.ends))
        if node.distance is None:  # Both sides start at the same position.
            width = max(each.width for each in (left, right) if not each.is_nowhere)
            right_ends: Set[int] = {each + width - right.width for each in right.ends}
        else:
            width = left.width + node.distance + right.width
            right_ends = right.ends
        left_ends = {each + width - left.width for each in left.ends}
        is_union = node is OR  # A union is the complement of the intersection of the complements.
        ends = _intersect(left_ends, left.is_inverted != is_union, right_ends, right.is_inverted != is_union)
        is_inverted = _join_truths(node, left.is_inverted, right.is_inverted)
        return _Places(is_true if node.distance is None else is_inverted or bool(ends), ends, is_inverted, width)
