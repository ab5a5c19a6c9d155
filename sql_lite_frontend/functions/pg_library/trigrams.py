"""The similarity functions and operators of the extension pg_trgm. They exist whether or not it was created.

The trigrams of a word are its runs of three characters, after it is put in lower case between two spaces and one.
"""

from collections.abc import Callable, Iterator
from functools import partial

from argosy.sql.base import unicode
from argosy.sql.base.arrays import Array
from argosy.sql.base.errors import SqlError
from argosy.sql.base.floats import to_single
from argosy.sql.base.pausing import paced
from argosy.sql.base.rows import Value
from argosy.sql.base.system.extensions import TRIGRAM_THRESHOLDS
from argosy.sql.functions.environment import Environment
from argosy.sql.functions.registry import Function, in_postgres

Measure = Callable[[str, str], float]
_LIMIT = "pg_trgm.similarity_threshold"


def _words(text: str) -> Iterator[list[str]]:
    """Yield the trigrams of each word, in order."""
    for word in unicode.words(text):
        padded = f"  {word.lower()} "
        yield [padded[start : start + 3] for start in paced(range(len(padded) - 2))]


def _trigrams(text: str) -> set[str]:
    return {each for word in _words(text) for each in word}


def _ratio(shared: int, left: int, right: int) -> float:
    return to_single(shared / (left + right - shared)) if shared else 0.0


def _similarity(left: str, right: str) -> float:
    first, second = _trigrams(left), _trigrams(right)
    return _ratio(len(first & second), len(first), len(second))


def _word_similarity(whole_words: bool, wanted_text: str, text: str) -> float:
    """Return the best similarity of `wanted_text` to a stretch of `text`, which may have to consist of whole words.

    The search is greedy, as in PostgreSQL: for each end of the stretch, it moves the start forward to the best place.
    """
    wanted, best = _trigrams(wanted_text), 0.0
    stretch: list[tuple[str, bool]] = []  # Each trigram comes with whether a stretch may start there.
    for word in _words(text):
        for position, trigram in paced(enumerate(word)):
            if whole_words or stretch or trigram in wanted:
                stretch.append((trigram, not (whole_words and position)))
            if position == len(word) - 1 if whole_words else trigram in wanted:
                score, start = _best_start(wanted, stretch)
                best = max(best, score)
                del stretch[:start]
    return best


def _best_start(wanted: set[str], stretch: list[tuple[str, bool]]) -> tuple[float, int]:
    """Return the highest similarity of a suffix of `stretch`, and the earliest start that has it."""
    seen, shared, best = set[str](), 0, (0.0, 0)
    for start in paced(reversed(range(len(stretch)))):
        trigram, may_start = stretch[start]
        shared += trigram in wanted and trigram not in seen
        seen.add(trigram)
        if may_start and (score := _ratio(shared, len(wanted), len(seen))) >= best[0]:
            best = score, start
    return best


def _call_session(environment: Environment, *call: Value) -> Value:
    if environment.session is None:
        raise SqlError("0A000", "a threshold of pg_trgm is not supported in a default that this statement evaluates")
    return environment.session(*call)


def _threshold(name: str, environment: Environment) -> float:
    """Return a setting. A session of the other dialect has only its default."""
    return float(_call_session(environment, "current_setting", name, True) or TRIGRAM_THRESHOLDS[name])


def _show_limit(environment: Environment) -> float:
    return to_single(_threshold(_LIMIT, environment))


def _set_limit(environment: Environment, limit: float) -> float:
    return to_single(float(_call_session(environment, "set_config", _LIMIT, f"{limit:.7g}", False)))


def _operators(name: str, measure: Measure, similar: str, distance: str) -> Iterator[Function]:
    def is_similar(environment: Environment, left: str, right: str) -> bool:
        return measure(left, right) >= _threshold(f"pg_trgm.{name}_threshold", environment)

    yield in_postgres(similar, "text text", "bool", is_similar, context="session")
    yield in_postgres(distance, "text text", "float4", lambda left, right: to_single(1.0 - measure(left, right)))


def _word_functions(name: str, whole_words: bool, arrows: int) -> Iterator[Function]:
    """Yield a function of words, its operators, and those that take their operands in the opposite order."""
    measure, left, right = partial(_word_similarity, whole_words), "<" * arrows, ">" * arrows
    yield in_postgres(name, "text text", "float4", measure)
    yield from _operators(name, measure, f"{left}%", f"{left}<->")
    yield from _operators(name, lambda text, wanted: measure(wanted, text), f"%{right}", f"<->{right}")


FUNCTIONS = (
    in_postgres("similarity", "text text", "float4", _similarity),
    *_operators("similarity", _similarity, "%", "<->"),
    *_word_functions("word_similarity", False, 1),
    *_word_functions("strict_word_similarity", True, 2),
    in_postgres("show_trgm", "text", "text[]", lambda text: Array(tuple(sorted(_trigrams(text))))),
    in_postgres("show_limit", "", "float4", _show_limit, context="session"),
    in_postgres("set_limit", "float4", "float4", _set_limit, context="session", volatile=True),
)
