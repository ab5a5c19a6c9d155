"""`ts_headline`, which chooses excerpts of a document as PostgreSQL 15 does, and marks the query's words in them."""

import re
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from functools import cache
from itertools import accumulate, groupby
from typing import NamedTuple

from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import allow_pause, paced
from argosy.sql.base.settings import BOOLEANS
from argosy.sql.functions.limits import check_length
from argosy.sql.functions.text_search.dictionaries import analyze
from argosy.sql.functions.text_search.matching import Hit, Search
from argosy.sql.functions.text_search.tokens import Kind, Token

TOKEN_STEPS = 10  # Each token is kept in memory, so the budget of a search allows only a million.
_OPTION = re.compile(
    r"""[\s,]*+(?:"?(?P<name>\w++)"?\s*+=\s*+"""
    r"""(?:E?'(?P<single>(?>[^']|'')*+)'|"(?P<double>(?>[^"]|"")*+)"|(?P<bare>[^'"][^\s,]*+))|\Z|(?P<invalid>.))"""
)
_INTEGER = re.compile(r"\s*+[-+]?[0-9]{1,10}\s*+")


class _Options(NamedTuple):
    start_mark: str
    stop_mark: str
    delimiter: str
    min_words: int
    max_words: int
    short_word: int
    max_fragments: int
    highlights_all: bool


def _option_values(text: str) -> Iterator[tuple[str, str]]:
    for match in paced(_OPTION.finditer(text)):
        if match["invalid"]:
            raise SqlError("42601", f'invalid headline options: "{text[:80]}"', hint="write name=value, name=value")
        if match["name"]:
            single = (match["single"] or "").replace("''", "'").replace("\\\\", "\\")
            yield match["name"].lower(), single or (match["double"] or "").replace('""', '"') or match["bare"] or ""


def _integer(text: str) -> int:
    if not _INTEGER.fullmatch(text):
        raise SqlError("22P02", f'the headline option "{text[:80]}" is not an integer')
    return int(text)


def _read_options(text: str) -> _Options:
    given = dict(_option_values(text))
    options = _Options(
        start_mark=given.pop("startsel", "<b>"),
        stop_mark=given.pop("stopsel", "</b>"),
        delimiter=given.pop("fragmentdelimiter", " ... "),
        min_words=_integer(given.pop("minwords", "15")),
        max_words=_integer(given.pop("maxwords", "35")),
        short_word=_integer(given.pop("shortword", "3")),
        max_fragments=_integer(given.pop("maxfragments", "0")),
        highlights_all=BOOLEANS.get(given.pop("highlightall", "").lower()) == "on",
    )
    if given:
        raise SqlError("22023", f'unrecognized headline parameter: "{min(given)[:80]}"')
    is_valid = 0 < options.min_words < options.max_words and min(options.short_word, options.max_fragments) >= 0
    if not is_valid and (options.max_fragments or not options.highlights_all):
        raise SqlError("22023", "a headline needs 0 < MinWords < MaxWords, ShortWord >= 0 and MaxFragments >= 0")
    return options


class _Span(NamedTuple):
    """The indexes of the first and the last token of an excerpt."""

    first: int
    last: int


class _Document:
    """The tokens of a text. One that satisfies several operands has a copy for each, which counts but is not shown."""

    def __init__(self, configuration: int, text: str, search: Search, options: _Options) -> None:
        self._search = search
        self._options = options
        self._tokens: list[Token] = []
        self._hits: dict[int, Hit] = {}  # by the index of the token
        self._copies: set[int] = set()
        operands_of = cache(self._operands_of)
        for word in analyze(configuration, text):
            satisfied = operands_of(word.lexeme)
            count = max(1, len(satisfied))
            search.spend(TOKEN_STEPS * count)
            start = len(self._tokens)
            self._tokens += [word.token] * count
            self._copies.update(range(start + 1, start + count))
            for index, operand in paced(enumerate(reversed(satisfied), start)):
                self._hits[index] = Hit(word.position, (operand,))
        self._last = len(self._tokens) - 1
        self._marked = [each for each in self._hits if each not in self._copies]
        is_word = (each.kind not in (Kind.BLANK, Kind.TAG) and not each.is_compound for each in paced(self._tokens))
        self._words_before = list(accumulate(is_word, initial=0))
        self._good_ends = [each for each in paced(range(len(self._tokens))) if self._is_good_end(each)]
        self._shown = bytearray(len(self._tokens))

    def _operands_of(self, lexeme: str) -> list[int]:
        self._search.spend(len(self._search.operands))
        numbered = enumerate(self._search.operands)
        return [
            at for at, each in numbered if (lexeme.startswith(each.lexeme) if each.is_prefix else lexeme == each.lexeme)
        ]

    def _is_good_end(self, index: int) -> bool:
        token = self._tokens[index]
        is_long = len(token.text.encode()) > self._options.short_word
        is_marked = index in self._hits and index not in self._copies
        return is_marked or (is_long and token.kind in (Kind.WORD, Kind.NAME) and not token.is_compound)

    def _words(self, first: int, last: int) -> int:
        return self._words_before[last + 1] - self._words_before[first]

    def _marks(self, first: int, last: int) -> int:
        return bisect_right(self._marked, last) - bisect_left(self._marked, first)

    def _forward(self, first: int, words: int) -> int:
        """Return the end of the shortest span from `first` with so many words, or that of the document."""
        return min(self._last, bisect_left(self._words_before, self._words_before[first] + words, first) - 1)

    def _backward(self, last: int, words: int) -> int:
        """Return the start of the shortest span up to `last` with so many words, or that of the document."""
        return max(0, bisect_right(self._words_before, self._words_before[last + 1] - words, hi=last + 2) - 1)

    def _covers(self) -> Iterator[_Span]:
        """Yield the shortest span that satisfies the query from each hit, unless it is far longer than a headline."""
        reach = max(100, 10 * self._options.max_words) * max(1, self._options.max_fragments)
        indexes = list(self._hits)
        for start, first in paced(enumerate(indexes)):
            nearby = range(start, bisect_left(indexes, first + reach))
            if count := self._search.hits_needed(self._hits[indexes[each]] for each in nearby):
                yield _Span(first, indexes[start + count - 1])

    def _fit(self, cover: _Span) -> _Span:
        """Shorten or extend a cover to between MinWords and MaxWords, if possible with good ends."""
        options = self._options
        shortest = self._forward(cover.first, options.min_words)
        longest = self._forward(cover.first, options.max_words)
        if self._words(*cover) >= options.max_words:
            cut = min(longest + 1, cover.last)
            floor = self._backward(cut, options.max_words - options.min_words) - 1
            return _Span(cover.first, min(longest, _at_or_before(self._good_ends, cut, floor)))
        last = _at_or_after(self._good_ends, max(shortest, cover.last), longest)
        if self._words(cover.first, last) >= options.min_words:
            return _Span(cover.first, last)
        latest = self._backward(last, options.min_words)
        return _Span(_at_or_before(self._good_ends, latest, self._backward(last, options.max_words)), last)

    def _merit(self, cover: _Span) -> tuple[bool, int, bool]:
        span = self._fit(cover)
        return span.last >= cover.last, self._marks(*span), self._is_good_end(span.last)

    def _fragments(self) -> Iterator[tuple[int, int, _Span]]:
        """Divide the covers into pieces of at most MaxWords. Yields the marks, the words and the span of each."""
        for first, end in self._covers():
            while first <= end:
                allow_pause()
                self._search.spend(TOKEN_STEPS)
                first = _at_or_after(self._marked, first, end)
                counted = min(end, self._forward(first, self._options.max_words))
                words = self._words(first, counted)
                last = end
                if counted + 1 < end:
                    last = _at_or_before(self._marked, counted + 1, first)
                    words -= self._words(last + 1, counted + 1)
                yield self._marks(first, counted), words, _Span(first, last)
                first = last + 1

    def _with_context(self, span: _Span, spare_words: int) -> _Span:
        """Extend a fragment on both sides, but not into one that is already shown."""
        first = self._backward(span.first - 1, spare_words // 2)
        first = max(first, self._shown.rfind(True, first, span.first) + 1)
        first = _at_or_after(self._good_ends, first, span.first)
        last = self._forward(span.last + 1, spare_words - self._words(first, span.first - 1))
        if (taken := self._shown.find(True, span.last + 1, last + 1)) >= 0:
            last = taken - 1
        return _Span(first, _at_or_before(self._good_ends, last, span.last))

    def _show(self, first: int, last: int) -> None:
        self._shown[first : last + 1] = [True] * (last + 1 - first)

    def choose_excerpts(self) -> None:
        options = self._options
        if remaining := options.max_fragments:
            for _, words, span in paced(sorted(self._fragments(), key=lambda each: (-each[0], each[1]))):
                if remaining and self._shown.find(True, span.first, span.last + 1) < 0:
                    self._show(*self._with_context(span, options.max_words - words))
                    remaining -= 1
        elif options.highlights_all:
            self._show(0, self._last)
        elif best := max(self._covers(), key=self._merit, default=None):
            self._show(*self._fit(best))
        if True not in self._shown:
            self._show(0, self._forward(0, options.min_words))

    def pieces(self) -> Iterator[str]:
        options = self._options
        originals = (each for each in range(len(self._tokens)) if each not in self._copies)
        excerpts = (run for is_shown, run in groupby(originals, self._shown.__getitem__) if is_shown)
        for number, excerpt in enumerate(excerpts):
            yield options.delimiter if number else ""
            for index in paced(excerpt):
                token = self._tokens[index]
                if token.kind is Kind.TAG and not options.highlights_all:
                    yield " "
                elif not token.is_compound:
                    yield from (
                        (options.start_mark, token.text, options.stop_mark) if index in self._hits else (token.text,)
                    )


def _at_or_after(indexes: list[int], start: int, ceiling: int) -> int:
    found = bisect_left(indexes, start)
    return min(indexes[found], ceiling) if found < len(indexes) else ceiling


def _at_or_before(indexes: list[int], start: int, floor: int) -> int:
    found = bisect_right(indexes, start)
    return max(indexes[found - 1], floor) if found else floor


def headline(configuration: int, text: str, query: str, options: str = "") -> str:
    """Return the excerpts of a text that best show why it matches a query."""
    document = _Document(configuration, text, Search(query), _read_options(options))
    document.choose_excerpts()
    pieces = list(document.pieces())
    check_length(sum(map(len, pieces)))
    return "".join(pieces)
