"""A trigram index finds every row that LIKE or ILIKE matches."""

import re
import sys
from random import Random

from argosy.sql.base.values import ilike
from argosy.sql.storage.descriptor_encoding import decode_table
from argosy.sql.storage.key_encoding import table_key
from argosy.sql.storage.terms import OPERATOR_CLASSES


def test_random_patterns_agree_with_a_scan(pg, run, lookups):
    rng = Random(1)
    texts = ["".join(rng.choices("aAb%_\\ßẞİiσςΣ", k=rng.randrange(7))) for _ in range(60)]
    pg("CREATE TABLE t (id serial PRIMARY KEY, s varchar(9)); CREATE INDEX i ON t USING gin (s gin_trgm_ops)")
    for each in [*texts, None]:
        pg("INSERT INTO t (s) VALUES ($1)", each)
    found = 0
    for text in texts:
        pattern = "".join(rng.choice(["%", "_", *[f"\\{each}", f"\\{each.swapcase()[0]}"] * 3]) for each in text)
        for test in "LIKE $1", "ILIKE $1", "ILIKE $1 ESCAPE ''":
            rows = pg(f"SELECT id FROM t WHERE s {test} ORDER BY id", pattern)
            assert rows == pg(f"SELECT id FROM t WHERE s || '' {test} ORDER BY id", pattern), (test, pattern)
            found += len(rows)
    assert found > len(texts) and len(lookups) == 3 * len(texts)
    assert run.verify_indexes("t")["i"] > len(texts)


def test_characters_that_match_have_the_same_terms():
    terms = OPERATOR_CLASSES["gin_trgm_ops"].terms
    cased = "".join(each for each in map(chr, range(sys.maxunicode)) if each.lower() != each or each.upper() != each)
    for each in cased:
        matches = [other for other in re.findall(each, cased, re.IGNORECASE) if ilike(other, each)]
        assert each in matches and all(terms(other) == terms(each) for other in matches), each


def test_a_key_without_entries_is_not_read_until_it_is_built(recorded, lookups):
    pg, _ = recorded("unbuilt_trigrams")
    pg("INSERT INTO t VALUES ('word', '{1}')")
    search, unbuilt = "SELECT count(*) FROM t WHERE s LIKE '%ord'", "SELECT count(*) FROM pg_index WHERE indcheckxmin"
    assert (pg.value(search), lookups, pg.value(unbuilt)) == (1, [], 1)
    assert (pg.value("SELECT count(*) FROM t WHERE a @> '{1}'"), lookups) == (1, ["i"])
    pg("REINDEX INDEX i")
    assert (pg.value(search), lookups, pg.value(unbuilt)) == (1, ["i", "i"], 0)


def test_only_reindex_builds_a_key_without_entries(recorded):
    pg, run = recorded("unbuilt_trigrams")
    for statement, is_built in [
        ("TRUNCATE t", False),
        ("ALTER TABLE t ALTER n TYPE text", False),
        ("REINDEX TABLE t", True),
        ("TRUNCATE t", True),
    ]:
        pg(statement)
        assert pg.value("SELECT bool_or(indcheckxmin) FROM pg_index") != is_built, statement
        descriptor = run.wait(run.engine.database.run(lambda transaction: transaction.get(table_key("t"))))
        assert decode_table(descriptor).indexes[0].has_trigrams == is_built, statement
