"""The choice of the first rows of an order, from the columns of their sort keys."""

from collections.abc import Sequence

from argosy.sql.pushdown.columns import Values
from argosy.sql.pushdown.program import Direction

SAMPLE_STEP = 16


def contenders(column: Values, held: Values, direction: Direction, count: int) -> Sequence[int]:
    """Return the positions of a first sort key, without most of those that `count` other values strictly precede.

    Those values come from `held`, which belongs to other rows, or else from a sample of the column.
    """
    known = [each for each in (held if len(held) >= count else column[::SAMPLE_STEP]) if each is not None]
    if len(known) < count:
        return range(len(column))
    bound = sorted(known, reverse=direction.descending)[count - 1]
    keeps_nulls = direction.nulls_first
    if direction.descending:
        return [at for at, each in enumerate(column) if (keeps_nulls if each is None else not each < bound)]
    return [at for at, each in enumerate(column) if (keeps_nulls if each is None else not bound < each)]


def first_positions(keys: Sequence[Values], order: Sequence[Direction], count: int) -> list[int]:
    """Return the ascending positions of the first `count` rows. Among equal rows, the earlier ones come first."""
    positions = list(range(len(keys[0])))
    for column, direction in zip(reversed(keys), reversed(order), strict=True):
        nulls = [each for each in positions if column[each] is None]
        others = [each for each in positions if column[each] is not None] if nulls else positions
        others.sort(key=column.__getitem__, reverse=direction.descending)
        positions = nulls + others if direction.nulls_first else others + nulls
    return sorted(positions[:count])
