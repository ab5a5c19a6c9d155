"""The encoding of the minimal gRPC client."""

from argosy.bench.harness.wire.grpc_client import GrpcStream, decode_fields, encode_fields


def test_protobuf_fields_match_the_wire_format():
    fields = [(1, 150), (2, b"x" * 200), (11, b"")]
    encoded = encode_fields(*fields)
    assert encoded == b"\x08\x96\x01" + b"\x12\xc8\x01" + b"x" * 200 + b"\x5a\x00"
    assert list(decode_fields(encoded)) == fields


def test_messages_are_reassembled_from_any_split():
    data = b"\0\0\0\0\3abc" + b"\0\0\0\0\0" + b"\0\0\0\0\1z"
    for cut in range(len(data)):
        stream = GrpcStream("/method")
        stream.on_data(data[:cut])
        stream.on_data(data[cut:])
        assert [stream.replies.get_nowait() for _ in range(stream.replies.qsize())] == [b"abc", b"", b"z"]
