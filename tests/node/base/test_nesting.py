"""The depth of JSON text is checked before any decoder runs."""

import json
import random
from io import StringIO
from types import SimpleNamespace

import pytest

from argosy.api.mapping.values import JsonCodec
from argosy.gateway.rpc.json_calls import JsonCall
from argosy.node.base.nesting import JSON_DEPTH_MAX, is_too_deep
from argosy.sql.base import json_text
from argosy.sql.base.errors import SqlError
from argosy.sql.shell.transfer.reading.json_reader import _parse_line
from argosy.sql.shell.transfer.reading.json_stream import JsonStream, JsonSyntaxError

DEEP = "[" * (JSON_DEPTH_MAX + 50) + "]" * (JSON_DEPTH_MAX + 50)


def nested(rng, depth):
    def text():
        return "".join(rng.choices('[]{}"\\é', k=rng.randrange(5)))

    if not depth:
        return text()
    parts = [text(), nested(rng, depth - 1), nested(rng, rng.randrange(depth))]
    return parts if rng.random() < 0.5 else {f"{text()}{number}": each for number, each in enumerate(parts)}


def test_only_brackets_outside_strings_count():
    rng = random.Random(1)
    for depth in [*range(1, 7)] * 50:
        text = json.dumps(nested(rng, depth), ensure_ascii=False)
        assert (is_too_deep(text, depth - 1), is_too_deep(text, depth)) == (True, False), text


def test_sql_refuses_a_deep_value_without_decoding_it(monkeypatch):
    json_text.load("[" * json_text.DEPTH_MAX + "]" * json_text.DEPTH_MAX)
    monkeypatch.setattr(json.JSONDecoder, "decode", None)
    with pytest.raises(SqlError, match="nested more than 100"):
        json_text.load("[" * (json_text.DEPTH_MAX + 1))


def test_mapping_and_gateway_refuse_a_deep_value():
    with pytest.raises(ValueError, match="nested too deeply"):
        JsonCodec().loads(DEEP.encode())
    with pytest.raises(ValueError, match="nested too deeply"):
        JsonCall._take_body(SimpleNamespace(_input=DEEP.encode(), requests_ended=True))


def test_import_reads_up_to_a_deep_value():
    assert "nested too deeply" in _parse_line(f'{{"a": {DEEP}}}')[1]
    stream = JsonStream(StringIO(f'{{"a": 1}}\n{DEEP}'), "file")
    assert stream.value() == ({"a": 1}, "")
    with pytest.raises(JsonSyntaxError, match=r"line 2 .* nested too deeply"):
        stream.value()
