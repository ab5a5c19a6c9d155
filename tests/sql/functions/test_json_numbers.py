"""The limit on the digits that the exponents of a JSON value expand to."""

import pytest

from argosy.sql.base.errors import SqlError

pytestmark = pytest.mark.quick


def test_the_exponents_of_one_value_expand_to_a_limited_number_of_digits(run):
    document = "'[' || repeat('[1e999], [1e-999], ', {}) || '1]'"
    assert run(f"SELECT json_array_length(jsonb({document.format(10)}))") == [(21,)]
    with pytest.raises(SqlError, match="digits") as caught:
        run(f"SELECT length(CAST(jsonb({document.format(35_000)}) AS TEXT))")
    assert caught.value.state == "54000"
