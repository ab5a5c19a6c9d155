"""The fuzz targets of the etcd gateway. A connection must never raise, and must free everything when it closes."""

import gzip
import json
from contextlib import suppress
from pathlib import Path
from random import Random
from typing import Any

from google.protobuf import json_format
from google.protobuf.message import DecodeError
from h2.events import DataReceived

from argosy.gateway.etcd import convert
from argosy.gateway.etcd.schema import pb
from argosy.gateway.etcd.unary import reads_many_keys
from argosy.gateway.rpc.json_mapping import merge_json, to_json
from argosy.txn.etcd.errors import InvalidRequest
from tests.argosy.gateway.rpc.echo import Echo, framed, h2_client, open_stream
from tests.fuzz.inputs import blob, mutate, natural, several, text

CONVERTERS = {
    pb.RangeRequest: convert.range_request,
    pb.TxnRequest: convert.txn_request,
    pb.WatchCreateRequest: convert.watch_request,
}
JSON_VALUES = (None, True, -1, 2**70, 1.5, float("inf"), float("nan"), "", "\ud800", "1", "PUT", [], [None], [{}], {})


def _fill(rng: Random, message: Any, depth: int = 3) -> Any:
    for field in message.DESCRIPTOR.fields:
        for _ in range(rng.randrange(3 if field.is_repeated else 2)):
            target = getattr(message, field.name)
            if field.message_type is not None:
                if depth:
                    _fill(rng, target.add() if field.is_repeated else target, depth - 1)
                continue
            values = {field.TYPE_BYTES: blob(rng), field.TYPE_STRING: text(rng), field.TYPE_INT64: -natural(rng)}
            value = values.get(field.type, rng.random() < 0.5 if field.type == field.TYPE_BOOL else rng.randrange(2))
            if field.is_repeated:
                target.append(value)
            else:
                setattr(message, field.name, value)
    return message


def _feed(rng: Random, data: bytes, http2: bool) -> bytes:
    server = Echo(http2)
    cuts = sorted(rng.randint(0, len(data)) for _ in range(rng.randrange(5)))
    output = b"".join(server.exchange(data[start:end]) for start, end in zip([0, *cuts], [*cuts, None], strict=True))
    server.connection.close()
    assert all(call.is_finished for call in server.calls) and not server.budget.total and not server.streams.value
    return output


def grpc_connections(rng: Random, _: Path) -> None:
    client, expected = h2_client(), b""
    for _call in range(rng.randint(1, 3)):
        stream_id = open_stream(client, "/many", ("grpc-encoding", "gzip"), ("token", blob(rng).hex()))
        for message in several(rng, lambda: framed(_fill(rng, pb.PutRequest()))):
            expected += message
            packed = gzip.compress(message[5:], mtime=0)
            data = rng.choice((message, b"\1" + len(packed).to_bytes(4) + packed))
            client.send_data(stream_id, data, pad_length=rng.choice((None, 0, 9)))
        client.increment_flow_control_window(rng.randint(1, 1000), rng.choice((None, stream_id)))
        client.ping(bytes(8))
        client.end_stream(stream_id)
    data = client.data_to_send()
    received = client.receive_data(_feed(rng, data, http2=True))
    assert b"".join(each.data for each in received if isinstance(each, DataReceived)) == expected
    for _try in range(4):
        _feed(rng, mutate(rng, data), http2=True)


def json_connections(rng: Random, _: Path) -> None:
    data, count = b"", rng.randint(1, 3)
    for _call in range(count):
        body = json.dumps(to_json(_fill(rng, pb.PutRequest()))).encode()
        extra = rng.choice((b"a: b", b"expect: 100-continue", b"upgrade: h2c"))
        data += b"POST %b HTTP/1.1\r\nhost: a\r\n%b\r\n" % (rng.choice((b"/one", b"/many")), extra)
        sized, chunked = b"content-length: %d\r\n\r\n%b", b"transfer-encoding: chunked\r\n\r\n%x\r\n%b\r\n0\r\n\r\n"
        data += rng.choice((sized, chunked)) % (len(body), body)
    assert _feed(rng, data, http2=False).count(b"HTTP/1.1 200") == count
    for damaged in (mutate(rng, data), data.replace(b"POST", b"HEAD"), data.replace(b"1.1", b"1.0")):
        _feed(rng, damaged, http2=False)


def etcd_messages(rng: Random, _: Path) -> None:
    """The JSON mapping agrees with protobuf's own, and damaged messages raise only the expected errors."""
    message_class = rng.choice([*vars(pb).values(), *list(CONVERTERS) * 10])
    message = _fill(rng, message_class())
    document = to_json(message)
    assert document == json_format.MessageToDict(message, preserving_proto_field_name=True)
    for form in (document, json_format.MessageToDict(message)):
        merge_json(decoded := message_class(), form)
        assert decoded == message
    for field in message.DESCRIPTOR.fields:
        with suppress(ValueError):
            merge_json(message_class(), {field.name: rng.choice(JSON_VALUES)})
    with suppress(ValueError):
        merge_json(message_class(), json.loads(mutate(rng, json.dumps(document).encode())))
    with suppress(DecodeError, InvalidRequest):
        damaged = message_class.FromString(mutate(rng, message.SerializeToString()))
        reads_many_keys(damaged)
        CONVERTERS.get(message_class, repr)(damaged)
