"""COPY's conversion by columns has the results and the errors of the conversion by rows."""

from datetime import UTC
from random import Random

import pytest

from argosy.sql.base.datatypes.builtin.fractions import REAL, Numeric
from argosy.sql.base.datatypes.builtin.integers import INT4, INTEGER, SMALLINT
from argosy.sql.base.datatypes.builtin.text import TEXT, Char, Varchar
from argosy.sql.base.datatypes.columns import column_reader
from argosy.sql.base.datatypes.registry import PLAIN_TYPES
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.copying.decoder import RowDecoder

KINDS = [INTEGER, INT4, SMALLINT, REAL, Numeric(), Numeric(4, 2), Numeric(3, 0), Numeric(2, 2), TEXT, Varchar(3)]
KINDS += [Varchar(), Char(3), PLAIN_TYPES[Type.DATE], PLAIN_TYPES[Type.TIMESTAMP], PLAIN_TYPES[Type.TIMESTAMPTZ]]
KINDS += [Char(), PLAIN_TYPES[Type.BOOLEAN]]
TEXTS = [
    *("t", "f", "true", "abc  "),
    *("", " ", "0", "-0", "007", "-12", "+1", "1_0", "٣", "1\n2", "32768", "2147483648", "9" * 19, "9" * 40, "1e400"),
    *("1.5", "1.50", "-0.00", "-0.01", "0.00", "99.995", "100.00", ".5", "5.", "nan", "abc", "ab ", "abcd", "a\0"),
    *("2024-02-29", "2023-02-29", "0000-01-01", "2024-02-29 23:59:59.25", "2024-02-29T24:00:00", "2024-01-01 01:02:60"),
]


def outcome(function, *arguments):
    try:
        return repr(function(*arguments))
    except SqlError as error:
        return error.state, error.message, error.fields.get("context")


@pytest.mark.parametrize("kind", KINDS, ids=str)
def test_a_column_is_read_like_its_fields(kind):
    read, read_column = kind.reader(UTC), column_reader(kind, UTC)
    for text in TEXTS:
        assert outcome(read_column, [text, text]) == outcome(lambda each: [read(each)] * 2, text)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("is_csv", [False, True])
def test_pieces_give_the_rows_and_errors_of_single_lines(pg, monkeypatch, is_csv):
    pg("CREATE TABLE t (a int, b text)")
    rng, delimiter, by_columns, results = Random(1), "," if is_csv else "\t", RowDecoder.feed_columns, []
    odd = ["\\N", "", '"q,""x"', '""', '"open', "a\\tb", "a\\\\", "end\\", "\\\t", "\r", "\n", "\\.", "x" + delimiter]

    def recording(decoder, text, readers):
        results.append(by_columns(decoder, text, readers))
        return results[-1]

    def load(pieces):
        pg("DELETE FROM t")
        pg.answers(f"COPY t FROM STDIN (FORMAT {'csv' if is_csv else 'text'})", pieces)
        return pg("TABLE t")

    for field in odd:
        for end in ("\n", "\r\n"):
            lines = [f"{each}{delimiter}v" for each in range(9)]
            lines[5] = f"5{delimiter}{field}" if end == "\n" or field not in ("\\.", "") else field
            data, cut = "".join(each + end for each in lines).encode(), rng.randrange(5, 16)
            pieces = [data[:cut], data[cut:-9], data[-9:-1], data[-1:]]
            monkeypatch.setattr(RowDecoder, "feed_columns", recording)
            actual = outcome(load, pieces)
            monkeypatch.setattr(RowDecoder, "feed_columns", lambda *_: None)
            assert actual == outcome(load, pieces), data
    assert sum(map(bool, results)) > len(odd)
