"""Typed expressions.

SQL does not define which parts of an expression are evaluated, or in which order. Nested expressions therefore use only
forms that cannot fail. A form that can fail appears alone at the top, where its error is certain.

In a form, `<int4>` is an operand of that type, `<T>` one of the type that was asked for, `<S>` one of any ordered type
(the same in the whole form), `<N>` any number, and `<A>` anything. `<a|b>` is one of these words.
"""

import re
from random import Random

from tests.postgres_differential.values import KINDS, ORDERED

NUMBERS = ["int2", "int4", "int8", "numeric", "float4", "float8"]
ZONES = ["UTC", "America/New_York", "Europe/Berlin", "Asia/Kathmandu", "Australia/Lord_Howe"]
COMPARE = "<EQ|NE|LT|LE|GT|GE>"
_SYMBOLS = {"EQ": "=", "NE": "<>", "LT": "<", "LE": "<=", "GT": ">", "GE": ">="}
_ZONE = f"'<{'|'.join(ZONES)}>'"
_UNITS = "microseconds|milliseconds|second|minute|hour|day|week|month|quarter|year|decade|century|millennium"
_FIELDS = f"<{_UNITS}|epoch|dow|isodow|doy|isoyear|timezone|timezone_hour>"
_MOMENT = "<@date|@timestamp|@timestamptz>"
_TEMPORAL = "<@date|@time|@timestamp|@timestamptz|@interval>"
_STRING = "<@text|@varchar|@bpchar>"
_SMALL = "<0|1|2|3|5|-1|-2|NULL::int>"
_JSON = "<@json|@jsonb>"
_ARRAY = "<@int4[]|@text[]>"


def _forms(text):
    return [each.strip() for line in text.strip().splitlines() for each in line.split(" ; ")]


CHOICES = _forms("""
    coalesce(<T>, <T>) ; CASE WHEN <bool> THEN <T> ELSE <T> END ; CASE WHEN <bool> THEN <T> END
    CASE <int4> WHEN <int4> THEN <T> WHEN <int2> THEN <T> END
""")
TOTAL = {
    "bool": _forms(f"""
        <S> {COMPARE} <S> ; <S> {COMPARE} <S> ; <N> {COMPARE} <N> ; {_MOMENT} {COMPARE} {_MOMENT}
        {_STRING} {COMPARE} {_STRING} ; <bool> AND <bool> ; <bool> OR <bool> ; NOT <bool> ; <A> IS <NULL|NOT NULL>
        <bool> IS <TRUE|NOT TRUE|FALSE|NOT FALSE|UNKNOWN> ; <S> IS <DISTINCT|NOT DISTINCT> FROM <S>
        <S> <IN|NOT IN> (<S>, <S>, <S>) ; <S> <BETWEEN|NOT BETWEEN|BETWEEN SYMMETRIC> <S> AND <S>
        (<S>, <int4>) {COMPARE} (<S>, <int2>) ; <int4> {COMPARE} <ANY|ALL> (<int4[]>) ; <text> = ANY (<text[]>)
        {_STRING} <LIKE|NOT LIKE|ILIKE> '<a%|%b|_|a_|%|b\\%|A%|a>' ; {_STRING} <~|~*|!~> '<^a|b$|[a-c]+|\\d|^$>'
        <int4[]> && <int4[]> ; <text[]> @> <text[]> ; <jsonb> @> <jsonb> ; <jsonb> ? <text>
        starts_with(<text>, <text>)
    """),
    "int2": _forms("<int2> % 5::int2 ; <int2> & <int2> ; nullif(<int2>, <int2>)"),
    "int4": _forms(f"""
        <int4> % 7 ; <int4> / <2|-3> ; <int2> + 1 ; <int4> % 100 * <int2> ; length({_STRING}) ; <bool>::int
        <date> - <date> ; cardinality({_ARRAY}) ; (<int4[]>)[<int2>] ; strpos(<text>, <text>) ; nullif(<int4>, <int4>)
        greatest(<int4>, <int2>) ; least(<int4>, <int4>) ; array_position(<int4[]>, <int4>) ; octet_length(<bytea>)
    """),
    "int8": _forms("<int4>::int8 + <int4> ; <int8> / 3 ; <int8> % 10 - <int4> ; coalesce(<int4>, <int8>)"),
    "numeric": _forms(f"""
        <numeric> <+|-> <numeric> ; <numeric> * <int2> ; round(<numeric>, <0|1|-1>) ; abs(<numeric>) ; - <numeric>
        <int8>::numeric ; extract(<year|month|day|dow|epoch> FROM {_MOMENT}) ; coalesce(<int4>, <numeric>)
    """),
    "float4": _forms("<int2>::float4 ; abs(<float4>) ; <float4> + <float4>"),
    "float8": _forms("<float8> <+|-> <N> ; <N>::float8 ; <float8> / 4 ; floor(<float8>) ; greatest(<float8>, <N>)"),
    "text": _forms(f"""
        <text> || {_STRING} ; <lower|upper|btrim|reverse|md5>({_STRING}) ; <left|right>(<text>, <int2>)
        substr(<text>, <int2>, 2) ; replace(<text>, <text>, <text>) ; concat(<text>, <int4>, <bool>)
        <jsonb> ->> <text>
        <@int4|@date|@bool|@uuid|@timestamptz|@jsonb|@bpchar|@text[]>::text ; jsonb_typeof(<jsonb>) ; nullif(<text>, '')
        array_to_string({_ARRAY}, ',') ; (<text[]>)[<int2>] ; to_char(<timestamptz>, 'YYYY-MM-DD HH24:MI')
    """),
    "varchar": _forms("<text>::varchar(2)"),
    "bpchar": _forms("<text>::char(4)"),
    "bytea": _forms("<bytea> || <bytea> ; convert_to(<text>, 'UTF8')"),
    "date": _forms(f"<date> <+|-> <int2> ; {_MOMENT}::date ; greatest(<date>, <date>)"),
    "time": _forms("<time> <+|-> <interval> ; <timestamptz>::time"),
    "timestamp": _forms(f"""
        <@timestamp|@date> <+|-> <interval> ; <date> + <time> ; <timestamptz> AT TIME ZONE {_ZONE}
        {_MOMENT}::timestamp
        date_trunc('<hour|day|week|month>', <timestamp>)
    """),
    "timestamptz": _forms(f"""
        <timestamptz> <+|-> <interval> ; <timestamp> AT TIME ZONE {_ZONE} ; {_MOMENT}::timestamptz
        date_trunc('<hour|day|week|month>', <timestamptz>)
    """),
    "interval": _forms("<timestamptz> - <timestamptz> ; - <interval> ; <interval> + <interval> ; <time> - <time>"),
    "json": _forms("<json> -> <text> ; to_json(<@int4|@text|@date|@text[]>)"),
    "jsonb": _forms("""
        <jsonb> -> <@text|@int4> ; <jsonb> #> <text[]> ; to_jsonb(<@int4|@text|@bool|@int4[]>) ; <json>::jsonb
        jsonb_build_object('a', <@int4|@text|@jsonb>) ; <jsonb> || <jsonb>
    """),
    "int4[]": _forms("ARRAY[<int4>, <int4>] ; <int4[]> || <@int4[]|@int4> ; array_remove(<int4[]>, <int4>)"),
    "text[]": _forms("ARRAY[<text>] ; <text[]> || <text[]> ; string_to_array(<text>, ' ') ; (<text[]>)[1:<int2>]"),
}
PARTIAL = _forms(f"""
    <N> <+|-|*|/> <N> ; <N> <+|-|*|/|%> <N> ; <N> % <N> ; - <N> ; <N>::<int2|int4|int8|float4|float8|numeric|text>
    <N>::numeric(<3|5,2|2,2|20,10>) ; <abs|sign|ceil|floor|round|trunc|sqrt|cbrt|ln|log|exp>(<N>) ; <N> ^ {_SMALL}
    <round|trunc>(<numeric>, {_SMALL}) ; <mod|div|gcd|lcm>(<N>, <N>) ; <@int2|@int4|@int8> <&|#> <@int2|@int4|@int8>
    <@int2|@int4|@int8> << <int4> ; <@int2|@int4|@int8> >> <int4> ; ~ <N> ; width_bucket(<N>, 0, 10, {_SMALL})
    <scale|min_scale|trim_scale>(<numeric>) ; to_hex(<@int4|@int8>) ; <N> {COMPARE} <N> ; <N> IN (<N>, <N>)
    to_char(<numeric>, '<|FM><|||S|L|MI|SG|$><999|0000|9,999|9990|9G999G999|9><||.99|D00|.099|V9><|||th| %>')
    to_char(<@int4|@numeric>, '<|FM><999|0999|9,999><|.99|.00><S|MI|PR|PL>') ; to_char(<int2>, '<RN|FMrn>')
    to_char(<numeric>, '9.99EEEE') ; to_char(<@float4|@float8>, '<|FM><9990|999,999><|.99|.0000>') ; hashtext(<text>)
    to_number(<numeric>::text, '<99999.999|S99999D9|99,999.99|999|L99999.99MI>')
    <length|octet_length|bit_length|lower|upper|initcap|reverse|ascii|md5|quote_literal|quote_ident>({_STRING})
    <btrim|ltrim|rtrim|strpos|starts_with|string_to_array>({_STRING}, {_STRING}) ; {_STRING} || <A> ; chr(<int2>)
    <left|right|repeat|lpad|rpad|substr>({_STRING}, {_SMALL}) ; <lpad|rpad>(<text>, {_SMALL}, <text>)
    substring(<@text|@bytea> FROM <int4> FOR <int4>) ; split_part(<text>, <text>, {_SMALL})
    <replace|translate>(<text>, <text>, <text>) ; overlay(<text> PLACING <text> FROM {_SMALL} FOR {_SMALL})
    {_STRING} <LIKE|ILIKE|NOT LIKE> <text> || '%' ; {_STRING} {COMPARE} {_STRING} ; position(<bytea> IN <bytea>)
    <text> SIMILAR TO '<a%|_|[ab]+|%b*|a{{2}}>' ; substring(<text> FROM '<a.|(.)b|[0-9]+|^>')
    regexp_replace(<text>, '<a|(.)(.)|\\s+|^|b*|\\w>', '<x|\\1|\\&\\&|>', '<g|i|gi|>')
    <regexp_match|regexp_split_to_array>(<text>, '<a|(.)(x)?|\\s*|,>') ; concat_ws(<text>, <A>, <A>) ; concat(<A>, <A>)
    format('<%s|%L|%I|%5s|%-5s>', <A>) ; quote_nullable(<A>) ; {_STRING}::<varchar(2)|char(2)|name|text|int|bool>
    encode(<bytea>, '<hex|base64|escape>') ; convert_from(<bytea>, 'UTF8') ; get_byte(<bytea>, {_SMALL})
    {_TEMPORAL} <+|-> {_TEMPORAL} ; {_MOMENT} <+|-> <interval> ; <date> <+|-> <int4> ; <interval> <*|/> <N>
    extract({_FIELDS} FROM {_TEMPORAL}) ; date_part('{_FIELDS}', {_TEMPORAL}) ; date_trunc('<{_UNITS}>', {_TEMPORAL})
    date_trunc('<{_UNITS}>', <timestamptz>, {_ZONE}) ; age({_MOMENT}, {_MOMENT}) ; {_MOMENT} AT TIME ZONE {_ZONE}
    <justify_days|justify_hours|justify_interval>(<interval>) ; <interval> {COMPARE} <interval>
    {_TEMPORAL}::<date|time|timestamp|timestamptz|interval|timestamp(0)|timestamptz(2)|interval(0)|interval day|text>
    make_date(<2024|1900>, <int2>, <int2>) ; make_time(<int2>, <int2>, <1.5|0|61>) ; to_timestamp(<@int4|@float8>)
    make_interval(days => <int2>, secs => <numeric> % 99) ; ({_MOMENT}, {_MOMENT}) OVERLAPS ({_MOMENT}, {_MOMENT})
    date_bin('<15 minutes|1 day|7 hours>', <timestamp>, '2001-01-01')
    to_char({_MOMENT}, '<YYYY-MM-DD|HH12:MI:SS AM|FMDay, FMDD Mon YY|IYYY-IW-ID|Month Q DDD|MS US|TZ OF|Dy DDth>')
    to_char({_MOMENT}, '<J WW W|RM Y,YYY AD|TMMonth TMDy|IYY IY I IDDD|SSSSS a.m.|FF3 CC>')
    to_timestamp(to_char(<timestamptz>, 'YYYY-MM-DD HH24:MI:SS.US TZH:TZM'), 'YYYY-MM-DD HH24:MI:SS.FF6 TZH:TZM')
    to_char(<@interval|@time>, '<HH24:MI:SS|MI:SS.MS>')
    {_JSON} -> <@text|@int4> ; {_JSON} ->> <@text|@int4> ; {_JSON} #> <text[]> ; {_JSON} #>> <text[]>
    <jsonb> - <@text|@int4|@text[]> ; <jsonb> #- <text[]> ; <jsonb> || <jsonb> ; <jsonb> @> <jsonb>
    <jsonb> ?& <text[]> ; <jsonb> ?| <text[]> ; <jsonb> {COMPARE} <jsonb> ; <to_json|to_jsonb>(<A>)
    <jsonb_set|jsonb_insert>(<jsonb>, <text[]>, <jsonb>, <bool>) ; <jsonb>::<int|numeric|bool|float8|json>
    jsonb_<typeof|array_length|strip_nulls|pretty>(<jsonb>) ; json_<typeof|array_length|strip_nulls>(<json>)
    <json|jsonb>_build_array(<A>, <A>) ; <json|jsonb>_build_object(<text>, <A>) ; (<jsonb>)[<@text|@int4>]
    ARRAY(SELECT <jsonb_array_elements|jsonb_array_elements_text|jsonb_object_keys>(<jsonb>))
    <array_length|array_lower|array_upper|trim_array>({_ARRAY}, {_SMALL}) ; <array_dims|array_ndims>({_ARRAY})
    ({_ARRAY})[{_SMALL}] ; ({_ARRAY})[{_SMALL}:{_SMALL}] ; <int4[]> || <@int4[]|@int4> ; ARRAY[<S>, <S>]
    <array_append|array_remove|array_position|array_positions>(<int4[]>, <int4>) ; <int4[]> {COMPARE} <int4[]>
    array_to_string({_ARRAY}, <text>, <text>) ; {_ARRAY}::<text[]|int8[]|varchar(1)[]|text> ; ARRAY[<N>, <N>]
    ARRAY(SELECT unnest({_ARRAY})) ; ARRAY(SELECT generate_series({_SMALL}, <int2> % 9, {_SMALL}))
    <A>::text ; <A> ; <A> ; <greatest|least|coalesce|nullif>(<N>, <N>)
""")
# These combine any types, so most of them must be refused.
UNCHECKED = _forms(f"""
    <A>::<{"|".join(KINDS)}> ; <A> <+|-|*|/|EQ> <A> ; <A> || <A> ; <coalesce|nullif>(<A>, <A>) ; <A> IN (<A>, <A>)
    <abs|length|lower|round|to_json|md5>(<A>) ; CASE WHEN true THEN <A> ELSE <A> END
""")
_OPERAND = re.compile(r"<([^<> =@][^<>]*|@\w[^<>]*)>")


class Expressions:
    """A generator of expressions over `columns`, which are pairs of a name and a key of KINDS."""

    def __init__(self, rng: Random, columns=()):
        self.rng, self.columns = rng, list(columns)

    def leaf(self, kind):
        names = [name for name, each in self.columns if each == kind]
        return self.rng.choice(names) if names and self.rng.random() < 0.8 else f"${{{kind}}}"

    def any_kind(self, among=ORDERED):
        """Return a type, and prefer those of the columns."""
        present = [kind for _, kind in self.columns if kind in among]
        return self.rng.choice(present if present and self.rng.random() < 0.8 else list(among))

    def total(self, kind, depth=2):
        """Return an expression that cannot fail."""
        if depth <= 0 or self.rng.random() < 0.25:
            return self.leaf(kind)
        # A choice between char(n) of different lengths drops the padding, which is a documented difference.
        forms = TOTAL.get(kind, []) * 3 + CHOICES
        return f"({self.expand(self.rng.choice(forms), lambda each: self.total(each, depth - 1), kind)})"

    def partial(self, forms):
        """Return one of `forms` on values that can be extreme."""
        return self.expand(self.rng.choice(forms), lambda kind: f"${{{kind}!}}")

    def condition(self, depth=2):
        """Return a condition, often one that an index can serve."""
        rng, ordered = self.rng, [each for each in self.columns if each[1] in ORDERED]
        if depth and rng.random() < 0.3:
            return f"({self.condition(depth - 1)} {rng.choice(['AND', 'AND', 'OR'])} {self.condition(depth - 1)})"
        if not ordered or rng.random() < 0.35:
            return self.total("bool", depth)
        name, kind = rng.choice(ordered)
        family = next((each for each in _FAMILIES if kind in each), [kind])
        forms = [f"{COMPARE} <T>"] * 4 + ["BETWEEN <T> AND <T>", "<IN|NOT IN> (<T>, <T>)", "IS <NULL|NOT NULL>"]
        value = f"${{{kind}?}}" if rng.random() < 0.6 else f"${{{rng.choice(family)}}}"
        return f"{name} {self.expand(rng.choice(forms), lambda _: value, kind)}"

    def expand(self, form, operand, wanted=None):
        """Replace the placeholders of a form. `operand` returns an expression of a type."""
        rng, same = self.rng, self.any_kind()

        def replace(match):
            word = rng.choice(match[1].split("|"))
            if "|" in match[1] and not word.startswith("@"):
                return _SYMBOLS.get(word, word)
            kinds = {"T": wanted, "S": same, "N": self.any_kind(NUMBERS), "A": self.any_kind(KINDS)}
            return operand(kinds.get(word, word.removeprefix("@")))

        return _OPERAND.sub(replace, form)


_FAMILIES = [NUMBERS, ["text", "varchar", "bpchar"], ["date", "timestamp", "timestamptz"]]
