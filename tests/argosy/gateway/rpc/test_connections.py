"""HTTP/2 against the `h2` library's client, HTTP/1.1, and the limits on what a client can make the server hold."""

import pytest
from h2 import events
from h2.errors import ErrorCodes
from h2.settings import SettingCodes

from argosy.gateway.etcd.schema import pb
from argosy.gateway.rpc import http2
from argosy.gateway.rpc.calls import BufferBudget
from argosy.gateway.rpc.exchange import OUTPUT_BYTES_MAX
from argosy.gateway.rpc.h2_state import RECEIVE_WINDOW
from tests.argosy.gateway.rpc.echo import Echo, framed, h2_client, open_stream

DATA, HEADERS, SETTINGS, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION, END_HEADERS = 0, 1, 4, 6, 7, 8, 9, 4
SMALL, LARGE = framed(pb.PutRequest(key=b"k")), framed(pb.PutRequest(value=bytes(200_000)))


class Pair:
    def __init__(self, budget=None):
        self.server, self.client = Echo(http2=True, budget=budget), h2_client()
        self.settle()

    def settle(self, kind=events.Event):
        received = []
        while data := self.client.data_to_send():
            received += self.client.receive_data(self.server.exchange(data))
        return [each for each in received if isinstance(each, kind)]

    def send(self, path, data, *headers, end=True):
        stream_id = open_stream(self.client, path, *headers)
        for start in range(0, len(data), 16_000):
            self.client.send_data(stream_id, data[start : start + 16_000], pad_length=3)
        if end:
            self.client.end_stream(stream_id)
        return stream_id


def raw_frame(kind, flags, stream_id, payload=b""):
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream_id.to_bytes(4) + payload


def test_responses_obey_both_windows_and_trailers_wait_for_them():
    pair, body = Pair(), b""
    stream_id = pair.send("/one", LARGE)
    for opened in (None, stream_id, None):
        received = pair.settle()
        body += b"".join(each.data for each in received if isinstance(each, events.DataReceived))
        pair.client.increment_flow_control_window(1 << 20, opened)
        assert (len(body) == 65_535) == (not any(isinstance(each, events.TrailersReceived) for each in received))
    assert body == LARGE and pair.server.connection.is_idle and not pair.server.budget.total


def test_a_larger_initial_window_resumes_open_streams():
    pair = Pair()
    pair.client.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 0, SettingCodes.HEADER_TABLE_SIZE: 0})
    pair.send("/one", SMALL)
    assert not pair.settle(events.DataReceived)
    pair.client.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 100})
    assert [each.data for each in pair.settle(events.DataReceived)] == [SMALL]


def test_the_clients_windows_reopen():
    pair = Pair()
    stream_id = pair.send("/many", SMALL, end=False)
    pair.settle()
    pair.server.calls[0].on_data = lambda data: None
    for _ in range(2 * RECEIVE_WINDOW // 16_000):
        pair.client.send_data(stream_id, bytes(16_000))
        pair.settle()


def test_resets_and_early_answers_leave_the_connection_working():
    pair = Pair()
    pair.client.reset_stream(pair.send("/many", SMALL, end=False))
    pair.send("/one", b"\0\xff\xff\xff\xff" + bytes(100_000))
    pair.client.ping(b"12345678")
    last = pair.send("/one", SMALL)
    received = pair.settle()
    assert [each.stream_id for each in received if isinstance(each, events.TrailersReceived)] == [last]
    assert any(isinstance(each, events.PingAckReceived) for each in received)
    assert all(each.is_finished for each in pair.server.calls) and not pair.server.streams.value


def test_a_repeated_header_block_is_decoded_again_after_the_table_has_changed():
    pair, tokens = Pair(), [b"a", b"a", b"a", b"b", b"b", b"b", b"a", b"x" * 5_000, b"b", b"b"]
    for token in tokens:
        pair.send("/one", SMALL, (b"token", token))
        pair.settle()
    assert [each.exchange.headers[b"token"] for each in pair.server.calls] == tokens


def test_the_response_to_head_has_no_body():
    pair = Pair()
    pair.server.connection.on_request = lambda exchange: exchange.reply(200, b"text/plain", b"body")
    pair.client.send_headers(1, [(":method", "HEAD"), (":scheme", "http"), (":authority", "a"), (":path", "/")], True)
    assert not any(each.data for each in pair.settle(events.DataReceived))


def test_the_oldest_slow_call_is_evicted_beyond_the_budget():
    pair = Pair(BufferBudget(450_000))
    first, *_ = [pair.send("/one", LARGE) for _ in range(3)]
    assert [each.stream_id for each in pair.settle(events.StreamReset)] == [first]
    pair.server.connection.close()
    assert not pair.server.budget.total


def test_streams_beyond_the_limit_of_the_server_are_refused():
    pair = Pair()
    pair.server.streams.value = http2.ALL_STREAMS_MAX - 1
    _, second = (pair.send("/many", SMALL, end=False) for _ in range(2))
    assert [(each.stream_id, each.error_code) for each in pair.settle(events.StreamReset)] == [(second, 7)]


def test_a_client_that_does_not_read_is_not_read_from():
    connection = Pair().server.connection
    connection.receive(raw_frame(PING, 0, 0, bytes(8)) * (OUTPUT_BYTES_MAX // 16))
    assert not connection.wants_input


@pytest.mark.parametrize(
    ("data", "code"),
    [
        (b"\xff\xff\xff" + bytes(6), ErrorCodes.FRAME_SIZE_ERROR),
        (raw_frame(DATA, 0, 1), ErrorCodes.PROTOCOL_ERROR),
        (raw_frame(HEADERS, END_HEADERS, 1, b"\xff"), ErrorCodes.COMPRESSION_ERROR),
        (raw_frame(HEADERS, 0, 1) + raw_frame(CONTINUATION, 0, 1, bytes(9_000)) * 2, 11),
        (raw_frame(HEADERS, 0, 1) + raw_frame(PING, 0, 0, bytes(8)), ErrorCodes.PROTOCOL_ERROR),
        (raw_frame(WINDOW_UPDATE, 0, 0, b"\x7f\xff\xff\xff"), ErrorCodes.FLOW_CONTROL_ERROR),
        (raw_frame(SETTINGS, 0, 0) * 100, ErrorCodes.ENHANCE_YOUR_CALM),
    ],
    ids=range(7),
)
def test_a_violation_ends_the_connection(data, code):
    pair = Pair()
    assert pair.client.receive_data(pair.server.exchange(data))[-1].error_code == code
    assert pair.server.connection.is_closing


def test_calls_in_progress_are_answered_after_a_graceful_goaway():
    pair = Pair()
    unary, stream = pair.send("/one", SMALL), pair.send("/many", SMALL, end=False)
    sent = pair.client.data_to_send() + raw_frame(GOAWAY, 0, 0, bytes(8) + b"bye")
    received = pair.client.receive_data(pair.server.exchange(sent))
    assert [each.stream_id for each in received if isinstance(each, events.TrailersReceived)] == [unary]
    assert not pair.server.connection.is_closing
    pair.client.end_stream(stream)
    assert list(map(type, pair.settle())) == [events.TrailersReceived, events.StreamEnded, events.ConnectionTerminated]
    assert pair.server.connection.is_closing


def test_a_goaway_with_an_error_ends_the_calls():
    pair = Pair()
    pair.send("/many", SMALL, end=False)
    pair.settle()
    pair.server.exchange(raw_frame(GOAWAY, 0, 0, ErrorCodes.INTERNAL_ERROR.to_bytes(8)))
    assert pair.server.connection.is_closing and pair.server.calls[0].is_finished


def post(path, body, *headers):
    lines = [b"POST %b HTTP/1.1" % path, b"host: a", b"content-length: %d" % len(body), *headers]
    return b"\r\n".join(lines) + b"\r\n\r\n" + body


def test_http1_answers_pipelined_requests_in_order_with_one_chunk_for_each_message():
    server = Echo(http2=False)
    output = server.exchange(
        post(b"/one", b"{]") + post(b"/many", b'{"lease": 1} {"prevKv": true}', b"upgrade: h2c") + post(b"/one", b"")
    )
    assert [each[:3] for each in output.split(b"HTTP/1.1 ")[1:]] == [b"400", b"200", b"200"]
    assert b'19\r\n{"result":{"lease":"1"}}\n\r\n1c\r\n{"result":{"prev_kv":true}}\n\r\n0\r\n' in output
    assert not server.connection.is_closing


@pytest.mark.parametrize("header", [b"connection: keep-alive", b"connection: close"])
def test_http1_stops_reading_while_a_response_is_due(header):
    server = Echo(http2=False)
    server._on_change = lambda call: None
    server.exchange(post(b"/one", b"{}", header) + bytes(100_000))
    assert not server.connection.wants_input
