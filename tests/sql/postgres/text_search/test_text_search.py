"""Full-text search gives PostgreSQL's answers, has limits, and computes the same lexemes in every installation."""

import sys
from hashlib import sha256
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy.sql.base.datatypes.pg_types import binary_decoder, binary_encoder, named_type
from argosy.sql.base.errors import SqlError
from argosy.sql.functions.text_search import characters, dictionaries, matching, tokens
from tests.argosy.import_support import make_lazy
from tests.postgres_differential.text_search import PROSE

SECTIONS = Path(__file__).with_name("answers.txt").read_text().split("\n== ")[1:]


@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_results_are_those_of_postgresql(pg, section):
    pg("CREATE TABLE prose (id int PRIMARY KEY, body text)")
    for number, paragraph in enumerate(PROSE):
        pg("INSERT INTO prose VALUES ($1, $2)", number, paragraph.replace("\n", " "))
    pg.check_script(section)


def test_configuration_can_be_a_parameter_and_the_error_lists_the_choices(pg):
    assert pg.value("SELECT to_tsvector($1, $2)", "english", "figs") == "'fig':1"
    assert "english and simple" in pg.error("SELECT to_tsvector($1, 'a')", "german").hint
    assert pg.error("SELECT to_tsvector(7, 'a')").state == "42704"


def test_untyped_containment_still_means_jsonb(pg):
    assert pg("SELECT '[1, 2]' @> '[1]', '[1, 2]' <@ '[1]'") == [(True, False)]


def test_stored_function_with_the_name_of_a_built_in_one_is_still_called(pg):
    pg("BEGIN; CREATE FUNCTION strip(text) RETURNS text LANGUAGE sql AS 'SELECT btrim($1)'")
    assert pg("SELECT strip(' a '), strip(' a '::text), strip('a:1'::tsvector)") == [("a", "a", "'a'")]


def test_other_dialect_reads_and_writes_a_searched_table(pg, run):
    pg("CREATE TABLE t (body text, v tsvector, w tsvector GENERATED ALWAYS AS (to_tsvector('english', body)) STORED)")
    pg("CREATE INDEX ON t USING gin (v, w)")
    run("INSERT INTO t (body, v) VALUES ('figs', 'b a'), (?, ?)", ["figs", "b a"])
    assert run("SELECT v, w FROM t") == [("'a' 'b'", "'fig':1")] * 2
    run.verify_indexes("t")


@pytest.mark.parametrize(
    ("name", "text", "data"),
    [
        ("tsvector", "'a':1A,2 'é'", "00000002 6100 0002 c001 0002 c3a900 0000"),
        ("tsquery", "!'a':*A <2> 'b'", "00000004 02040002 0100006200 0201 0108016100"),
    ],
)
def test_binary_format_and_its_damaged_forms(example_settings, name, text, data):
    info = named_type(name).info
    data = bytes.fromhex(data)
    assert (binary_encoder(info)(text), binary_decoder(info)(data)) == (data, text)

    @example_settings(100)
    @given(st.integers(0, len(data)), st.lists(st.sampled_from([0, 1, 2, 3, 255]), max_size=2))
    def check(offset, replacement):
        try:
            value = binary_decoder(info)(data[:offset] + bytes(replacement) + data[offset + 1 :])
        except SqlError:
            return
        assert binary_decoder(info)(binary_encoder(info)(value)) == value

    check()


@pytest.mark.parametrize(
    "value",
    [
        "to_tsvector(repeat('a ', 2100000))",
        "string_agg(repeat('a', 2000) || n, ' ')::tsvector FROM generate_series(1, 600) n",
        "plainto_tsquery(repeat('b ', 100000))",
        "websearch_to_tsquery(repeat('-', 100000))",
        "repeat('(', 100000)::tsquery",
        "!!(repeat('!', 4095) || 'a')::tsquery",
        "ts_headline(repeat('b ', 1000), 'b', 'HighlightAll=1,StartSel=' || repeat('x', 20000))",
    ],
)
def test_oversized_value_is_refused(pg, value):
    assert pg.error(f"SELECT {value}").state == "54000"


def test_deepest_query_is_evaluated(pg):
    query = "a <0> (" * 2047 + "a" + ")" * 2047
    assert pg("SELECT 'a:1'::tsvector @@ $1, numnode($1), $1 > 'a'", query) == [(True, 4095, True)]


@pytest.mark.parametrize(
    "call", ["ts_rank(to_tsvector($1), $2)", "ts_rank_cd(to_tsvector($1), $2)", "ts_headline($1, $2)"]
)
def test_work_for_one_document_is_limited(pg, monkeypatch, call):
    monkeypatch.setattr(matching, "STEPS_MAX", 10_000)
    assert pg.error(f"SELECT {call}", "b c " * 200, "b <2> c").state == "54000"


def test_labels_without_a_domain_are_searched_once(monkeypatch):
    starts = []
    monkeypatch.setattr(tokens._Scanner, "_host_end", lambda _, start: starts.append(start))
    assert len(list(tokens.tokenize("a_" * 100))) == 200
    assert starts == [0]


def test_letters_and_their_lower_case_are_the_same_in_every_python():
    text = "".join(map(chr, range(0x32000)))
    shape = characters.shape_of(text)
    letters = "".join(
        each for each, kind in zip(text, shape, strict=True) if kind in (characters.LETTER, characters.MARK)
    )
    assert sha256((shape + characters.lower(letters)).encode()).hexdigest()[:16] == "937d7c2169c5bdf4"


@pytest.mark.parametrize("is_installed", [False, True])
def test_missing_or_different_stemmer_is_refused(pg, monkeypatch, is_installed):
    dictionaries.english_stemmer.cache_clear()
    if is_installed:
        monkeypatch.setattr("snowballstemmer.english_stemmer.EnglishStemmer.stemWord", lambda _, word: "add")
    else:
        monkeypatch.setitem(sys.modules, "snowballstemmer.english_stemmer", None)
        make_lazy(monkeypatch, dictionaries, "snowballstemmer.english_stemmer", "EnglishStemmer")
    assert "snowballstemmer 2.2" in pg.error("SELECT to_tsvector('added')").message
    assert pg.value("SELECT to_tsvector('simple', 'added')") == "'added':1"
