"""The coordination benchmark runs, and notices wrong behavior."""

import asyncio
import os
from contextlib import asynccontextmanager, nullcontext

import pytest

from argosy.bench.harness.wire.grpc_client import GrpcStream, decode_fields, encode_fields
from argosy.bench.results.errors import BenchFailed
from argosy.bench.scenarios.coordination import loads
from argosy.bench.scenarios.coordination.run import CoordinationParams, run


@pytest.mark.long
def test_every_load_gives_a_row():
    params = CoordinationParams(seconds=0.05, runs=1, leases=20, watches=10, idle_seconds=0.05)
    rows = {row["operation"]: row for batch in run(params, None, lambda text: None) for row in batch}
    assert list(rows) == [*loads.LOADS, "idle-coordination"]
    assert all(rows[name]["p50_us"] > 0 for name in loads.LOADS)
    assert len(rows["idle-coordination"]["cpu_share_per_node"]) == 3


def test_lock_that_excludes_nobody_fails_the_run():
    class Session:
        def lock(self, name):
            return nullcontext()

    @asynccontextmanager
    async def connect():
        yield Session()

    with pytest.raises(ExceptionGroup) as raised:
        asyncio.run(loads.lock_hand_over(connect, b"p/", loads.Meter(60.0, [os.getpid()])))
    assert raised.group_contains(BenchFailed, match="same lock")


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
