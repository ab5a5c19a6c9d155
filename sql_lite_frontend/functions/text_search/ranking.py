"""`ts_rank` and `ts_rank_cd`. They round where PostgreSQL does, so that the same documents tie."""

from collections.abc import Iterator, Sequence
from enum import IntFlag
from itertools import pairwise, product
from math import exp, inf, log, log2, pi, sqrt
from struct import Struct

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.text_search.lexemes import WEIGHTS
from argosy.sql.base.datatypes.text_search.queries import NOT, OR, Operand
from argosy.sql.base.datatypes.text_search.vectors import POSITION_MAX, Positions, Vector
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced
from argosy.sql.functions.text_search.matching import Hit, Search, allows

_SINGLE = Struct("f")


def _single(value: float) -> float:
    """Round to single precision. Unlike in a cast, an underflow gives zero."""
    return float(_SINGLE.unpack(_SINGLE.pack(value))[0])


DEFAULT_WEIGHTS = Array(tuple(map(_single, (0.1, 0.2, 0.4, 1.0))))
_CLOSENESS = {distance: _single(1 / (1.005 + 0.05 * exp(distance / 1.5 - 2))) for distance in range(1, 101)}
_FAR_CLOSENESS = _single(1e-30)
_FAR_PAIRS_VANISH = 1e-7  # Above this rank, the share of a distant pair is lost in rounding.
_RANK_WITHOUT_PAIRS = _single(1e-20)
_UNKNOWN_POSITIONS = {POSITION_MAX: 0}


class _Divisor(IntFlag):
    """The bits of the argument `normalization`."""

    LOG_WORDS = 1
    WORDS = 2
    COVER_DISTANCE = 4
    LEXEMES = 8
    LOG_LEXEMES = 16
    RANK_PLUS_ONE = 32


def _factors(weights: Array) -> list[float]:
    if len(weights.shape) != 1 or len(weights.items) < len(WEIGHTS):
        raise SqlError("2202E", "the weights must be an array of four numbers, for D, C, B and A")
    if None in weights.items:
        raise SqlError("22004", "a weight cannot be NULL")
    factors = [each if each >= 0 else usual for each, usual in zip(weights.items, DEFAULT_WEIGHTS.items, strict=False)]
    if max(factors) > 1:
        raise SqlError("22023", "a weight cannot be greater than 1")
    return factors


def _size_divisors(vector: Vector, normalization: int, log_base: float) -> Iterator[float]:
    if normalization & _Divisor.LOG_WORDS:
        yield log(vector.word_count() + 1, log_base)
    if normalization & _Divisor.WORDS:
        yield vector.word_count()
    if normalization & _Divisor.LEXEMES:
        yield len(vector)
    if normalization & _Divisor.LOG_LEXEMES:
        yield log2(len(vector) + 1)


def rank(weights: Array, document: str, query: str, normalization: int = 0) -> float:
    """Rank by the proximity of the lexemes if the query is a conjunction or a phrase, and else by their frequency."""
    factors = _factors(weights)
    if not document or not query:
        return 0.0
    vector = Vector(document)
    search = Search(query)
    distinct = sorted({each.lexeme: each for each in search.operands}.values())
    measure = _frequency if len(distinct) == 1 or search.query[-1] in (OR, NOT) else _proximity
    result = measure(search, vector, distinct, factors)
    for divisor in _size_divisors(vector, normalization, log_base=2):
        result = _single(result / divisor)
    return _single(result / _single(result + 1)) if normalization & _Divisor.RANK_PLUS_ONE else result


def _frequency(search: Search, vector: Vector, wanted: Sequence[Operand], factors: Sequence[float]) -> float:
    """Average a series for each operand. The nth occurrence counts 1/n², except that the heaviest counts in full."""
    total = 0.0
    for operand in wanted:
        for _, positions in search.entries(vector, operand):
            values = [factors[each] for each in (positions or _UNKNOWN_POSITIONS).values()]
            shares = [_single(value / number**2) for number, value in enumerate(values, 1)]
            series = 0.0
            for share in shares:
                series = _single(series + share)
            heaviest = max(values)
            series = _single(_single(heaviest + series) - shares[values.index(heaviest)])
            total = _single(total + series / (pi**2 / 6))
    return _single(total / len(wanted))


def _proximity(search: Search, vector: Vector, wanted: Sequence[Operand], factors: Sequence[float]) -> float:
    """Combine the scores of all pairs of occurrences, like the probabilities of independent events."""
    total: float | None = None
    for left, right in _lexeme_pairs(search, vector, wanted):
        search.spend(len(left) * len(right))
        for first, second in paced(product(left, right)):
            if first == second and left is not _UNKNOWN_POSITIONS and right is not _UNKNOWN_POSITIONS:
                continue
            closeness = _CLOSENESS.get(abs(first - second), _FAR_CLOSENESS)
            if closeness > _FAR_CLOSENESS or total is None or total < _FAR_PAIRS_VANISH:
                score = _single(sqrt(_single(_single(factors[left[first]] * factors[right[second]]) * closeness)))
                total = score if total is None else _single(1 - (1 - total) * (1 - score))
    return _RANK_WITHOUT_PAIRS if total is None else total


def _lexeme_pairs(search: Search, vector: Vector, wanted: Sequence[Operand]) -> Iterator[tuple[Positions, Positions]]:
    """Pair each lexeme of an operand with the last lexeme of each earlier operand."""
    earlier: list[Positions] = []
    for operand in wanted:
        found = [positions or _UNKNOWN_POSITIONS for _, positions in search.entries(vector, operand)]
        yield from product(found, earlier)
        earlier += found[-1:]


def rank_by_covers(weights: Array, document: str, query: str, normalization: int = 0) -> float:
    """Rank by *covers*, the shortest stretches that satisfy the query. Other words in a cover lower its score."""
    costs = [1 / each if each else inf for each in _factors(weights)]
    vector = Vector(document)
    search = Search(query)
    hits, hit_weights = _weighted_hits(search, vector)
    total = 0.0
    centers = []
    start = 0
    while count := search.hits_needed(hits[each] for each in range(start, len(hits))):
        end = start + count
        start = end - search.hits_needed(reversed(hits[start:end]))
        other_words = hits[end - 1].position - hits[start].position + 1 - (end - start)
        if other_words < 0:  # Several lexemes share a position.
            other_words = (end - start - 1) // 2
        total += (end - start) / sum(costs[each] for each in hit_weights[start:end]) / (1 + other_words)
        centers.append((hits[start].position + hits[end - 1].position) / 2)
        start += 1
    if not centers:
        return 0.0
    for divisor in _size_divisors(vector, normalization, log_base=exp(1)):
        total /= divisor
    nearness = sum(1 / (right - left) for left, right in pairwise(centers) if right > left)
    if normalization & _Divisor.COVER_DISTANCE and nearness:
        total /= len(centers) / nearness
    return _single(total / (total + 1) if normalization & _Divisor.RANK_PLUS_ONE else total)


def _weighted_hits(search: Search, vector: Vector) -> tuple[list[Hit], list[int]]:
    """Return the hits in the order of the document, and the weight of each."""
    found: dict[tuple[int, int, str], list[int]] = {}
    for index, operand in enumerate(search.operands):
        for lexeme, positions in search.entries(vector, operand):
            for position, weight in positions.items():
                if allows(operand, weight):
                    found.setdefault((position, weight, lexeme), []).append(index)
    ordered = sorted(found.items())
    return [Hit(position, indexes) for (position, _, _), indexes in ordered], [weight for (_, weight, _), _ in ordered]
