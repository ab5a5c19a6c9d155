"""The replacements for slow calls into C give the same results, and such calls never get a long input."""

import threading
import unicodedata
from itertools import product
from types import SimpleNamespace

import pytest

from argosy.sql.base import values
from argosy.sql.base.errors import SqlError
from argosy.sql.functions import long_text
from argosy.sql.functions.pg_library import patterns
from argosy.sql.parser.pg_query.scanner import check_tokens

WORDS = ["".join(each) for length in range(5) for each in product("ab", repeat=length)]
PATTERNS = ("a*", "a*?b", "|a", r"\x61\u0061b?", r"(a)\1|b{1,2}", "(?x) a + # c(\n b", "a(?#no)b", "^a|b$", "(?<=a)b")


def test_searching_and_trimming_agree_with_python(monkeypatch):
    monkeypatch.setattr(long_text, "SHORT_CHARS", 0)
    for text, part in product(WORDS, WORDS[1:]):
        assert long_text.find(text, part) == long_text.find(text.encode(), part.encode()) == text.find(part)
        assert long_text.split(text, part) == text.split(part)
        assert long_text.replace(text, part, "xy") == text.replace(part, "xy")
        assert long_text.trim(text, part) == text.strip(part)
        assert long_text.trim(text, part, left=False) == text.rstrip(part)
        assert long_text.trim(text, part, right=False) == text.lstrip(part)


@pytest.mark.parametrize("form", ["NFC", "NFD", "NFKC", "NFKD"])
def test_the_library_never_sorts_a_long_run_of_marks(monkeypatch, form):
    text = "é한ﬁa" + "\u0301\u0316\u0f73\uff9e" * 200 + "z"
    normalize = unicodedata.normalize

    def checked(form, text):
        assert len(text) <= long_text.SHORT_CHARS or unicodedata.is_normalized("NFD", text)
        return normalize(form, text)

    monkeypatch.setattr(unicodedata, "normalize", checked)
    assert long_text.normalize(text, form) == normalize(form, text)


@pytest.mark.parametrize("limit", ["INLINE_WORK_MAX", "LITERAL_CHARS_MAX"])
def test_threads_and_divided_literals_change_no_match(monkeypatch, limit):
    def matches():
        patterns._compile.cache_clear()
        cases = product(("", "b", "aab", "baabba" * 5), PATTERNS)
        return [[each.regs for each in patterns.find_all(*case)] for case in cases]

    expected = matches()
    monkeypatch.setattr(patterns, limit, 0)
    assert matches() == expected


@pytest.mark.parametrize("unit", ["a", "[a]", "(?:a)", "a{1}", "a(?:b){0}"])
def test_a_long_literal_is_divided(unit):
    pieces = patterns._compile(unit * 300, "", False).pattern.split(patterns._ALWAYS)
    assert max(each.count("a") for each in pieces) <= patterns.LITERAL_CHARS_MAX


def test_a_long_text_is_searched_in_a_thread_within_the_time_limit(monkeypatch):
    timeouts = []

    def finditer(text, start, timeout):
        assert threading.current_thread().name == "argosy-match"
        timeouts.append(timeout)
        raise TimeoutError

    monkeypatch.setattr(patterns, "_compile", lambda *_: SimpleNamespace(finditer=finditer))
    with pytest.raises(SqlError, match="took more than"):
        patterns._matches("a" * 1_000_000, "a*[bc]")
    assert sum(timeouts) == patterns.MATCH_SECONDS_MAX


@pytest.mark.parametrize("pattern", ["(" * 17 + "a" + ")+" * 17, "((()){255}){255}"])
def test_every_repetition_counts_towards_the_size_of_a_pattern(pattern):
    with pytest.raises(SqlError, match="too complex"):
        patterns._matches("a", pattern)


def test_deep_pattern_is_refused_before_the_library_runs():
    with pytest.raises(SqlError, match="too complex"):
        patterns._matches("a", "(" * 201 + "a" + ")" * 201)


@pytest.mark.parametrize("run", ["/**/" * 3_000, "+-" * 2_400])
def test_long_runs_of_operator_characters_do_not_reach_the_grammar(run):
    check_tokens(f"SELECT '{run}' {'-' * 10_000}")
    with pytest.raises(SqlError, match="adjacent"):
        check_tokens(f"SELECT 1 {run} 1")


@pytest.mark.parametrize("pattern", PATTERNS)
def test_batches_have_the_matches_of_one_search(pattern):
    text = "baabba" * 20
    whole = patterns._compile(pattern, "", True).finditer(text, 0, timeout=patterns.MATCH_SECONDS_MAX)
    assert [each.regs for each in patterns.find_all(text, pattern)] == [each.regs for each in whole]


def test_the_time_between_two_matches_does_not_count(monkeypatch):
    compiled = patterns._compile("a", "", True)
    clock = SimpleNamespace(now=0)

    def finditer(text, start, timeout):
        deadline = clock.now + timeout
        for match in compiled.finditer(text, start):
            if clock.now > deadline:
                raise TimeoutError
            yield match

    monkeypatch.setattr(patterns, "_compile", lambda *_: SimpleNamespace(finditer=finditer))
    for _ in patterns.find_all("a," * 20, "a"):
        clock.now += patterns.MATCH_SECONDS_MAX
    assert clock.now == 20 * patterns.MATCH_SECONDS_MAX


def test_like_in_steps_agrees_with_one_match(monkeypatch):
    atoms = ("A", "%", "_", "\\", "!%")
    likes = ["".join(each) for length in range(5) for each in product(atoms, repeat=length)]
    cases = list(product(likes, ("a", "aa", "ba\\a", "\\\\%", "a\n\\%a", "bbbbab")))
    expected = [values.ilike(text, pattern, "!") for pattern, text in cases]
    monkeypatch.setattr(values, "LIKE_WORK_MAX", 0)
    assert [values.ilike(text, pattern, "!") for pattern, text in cases] == expected
