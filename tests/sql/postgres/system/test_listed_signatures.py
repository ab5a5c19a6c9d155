"""The signatures that `pg_proc` lists for aggregates and window functions are those that the binder implements."""

SIGNATURES = """
SELECT proname, prokind, oidvectortypes(proargtypes), format_type(prorettype, NULL) FROM pg_proc
WHERE prokind IN ('a', 'w')
"""
# The types that stand in for the polymorphic ones.
EXAMPLES = {"anyelement": "date", '"any"': "text", "anyarray": "date[]"}


def test_each_listed_call_binds_with_the_listed_result_type(pg):
    signatures = pg(SIGNATURES)
    assert {("sum", "a", "bigint", "numeric"), ("rank", "w", "", "bigint")} <= set(signatures)
    for name, kind, arguments, result in signatures:
        values = [f"NULL::{EXAMPLES.get(each, each)}" for each in arguments.split(", ") if each]
        if name in ("mode", "percentile_cont", "percentile_disc"):
            call = f"{name}({'0.5' * (name != 'mode')}) WITHIN GROUP (ORDER BY {values[-1]})"
        else:
            call = f"{name}({', '.join(values)})" + " OVER ()" * (kind == "w")
        assert pg.answer(f"SELECT {call} WHERE false").types == [EXAMPLES.get(result, result)], call


def test_session_functions_are_listed_with_their_volatility(pg):
    listed = pg("SELECT proname, provolatile FROM pg_proc WHERE proname IN ('nextval', 'currval', 'last_insert_rowid')")
    assert sorted(listed) == [("currval", "s"), ("nextval", "v")]
