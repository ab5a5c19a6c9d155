"""The lexemes of tokens. `simple` converts to lower case, and `english` also drops stop words and finds stems."""

from collections.abc import Callable, Iterator
from functools import cache, lru_cache
from typing import NamedTuple

lazy from snowballstemmer.english_stemmer import EnglishStemmer

from argosy.sql.base.datatypes.text_search.configurations import CONFIGURATIONS, ENGLISH, unknown_configuration
from argosy.sql.base.datatypes.text_search.vectors import POSITION_MAX
from argosy.sql.base.errors import SqlError
from argosy.sql.functions.text_search.characters import lower
from argosy.sql.functions.text_search.tokens import Kind, Token, tokenize

STEMMED_BYTES_MAX = 1_000
CACHED_STEMS = 16_384
_INDEXED_KINDS = (Kind.WORD, Kind.NAME, Kind.NUMBER)
# The words that PostgreSQL's `english` drops, which come from the Snowball project.
_STOP_LIST = """
a about above after again against all am an and any are as at be because been before being below between both but by can
did do does doing don down during each few for from further had has have having he her here hers herself him himself his
how i if in into is it its itself just me more most my myself no nor not now of off on once only or other our ours
ourselves out over own s same she should so some such t than that the their theirs them themselves then there these they
this those through to too under until up very was we were what when where which while who whom why will with you your
yours yourself yourselves
"""
_STOP_WORDS = frozenset(_STOP_LIST.split())
# Snowball 3 has other stems for these words.
_EXPECTED_STEMS = {"added": "ad", "university": "univers", "organic": "organ", "evening": "even"}


class Word(NamedTuple):
    """A token with its lexeme, which is empty if it is not indexed. A stop word takes up a position."""

    token: Token
    lexeme: str
    position: int


def analyze(configuration: int, text: str) -> Iterator[Word]:
    """Yield each token of a text. Raises 42704, 54000 or 0A000."""
    if configuration not in CONFIGURATIONS.values():
        raise unknown_configuration(str(configuration))
    position = 0
    for token in tokenize(text):
        lexeme = ""
        if token.kind in _INDEXED_KINDS:
            position = min(position + 1, POSITION_MAX)
            lexeme = lower(token.text)
            if configuration == ENGLISH and token.kind is Kind.WORD and len(token.text.encode()) <= STEMMED_BYTES_MAX:
                lexeme = "" if lexeme in _STOP_WORDS else english_stemmer()(lexeme)
        yield Word(token, lexeme, position)


@cache
def english_stemmer() -> Callable[[str], str]:
    """Load the stemmer. Raises 0A000 if it is missing, or if its stems would differ from the stored ones."""
    hint = "install it with: pip install 'snowballstemmer==2.2.*'"
    refusal = SqlError("0A000", "the text search configuration english needs snowballstemmer 2.2", hint=hint)
    try:
        # The package's own factory prefers PyStemmer, which can be of any version.
        new_stemmer = EnglishStemmer
    except ImportError:
        raise refusal from None

    @lru_cache(CACHED_STEMS)
    def stem(word: str) -> str:
        return str(new_stemmer().stemWord(word))  # An instance has state, so threads cannot share one.

    if any(stem(word) != expected for word, expected in _EXPECTED_STEMS.items()):
        raise refusal
    return stem
