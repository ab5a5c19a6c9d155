"""The response to a Range over gRPC, of any size and in bounded memory (rule G8).

A gRPC message begins with its size. The gateway therefore holds the encoded pages until it has the last one. If they do
not fit, it asks the ranges for the sizes of the remaining keys, and then sends each page as the client takes it.
"""

from collections import deque
from typing import Any, Final

from argosy.gateway.etcd import convert
from argosy.gateway.etcd.context import CallContext
from argosy.gateway.etcd.schema import pb
from argosy.gateway.etcd.unary import reads_many_keys
from argosy.gateway.rpc.calls import Call
from argosy.gateway.rpc.grpc import RESPONSE_BYTES_MAX, GrpcCall
from argosy.node.base.coroutine import Coro
from argosy.txn.etcd.paging import PagedRange, can_be_paged

HELD_BYTES_MAX: Final = 128 << 20  # the pages that all calls hold. Each may exceed this by its first page.


def is_long_range(call: Call, request: Any) -> bool:
    """Return whether `serve_long_range` should answer a request."""
    is_long = type(request) is pb.RangeRequest and type(call) is GrpcCall and reads_many_keys(request)
    return is_long and can_be_paged(convert.range_request(request))


class _Response:
    """One response. `Services.held_bytes` includes its `parts`, and `ending` has all fields except the keys."""

    def __init__(self, context: CallContext, reader: PagedRange) -> None:
        self.parts: deque[bytes] = deque()
        self.ending = b""
        self._services, self._reader = context.services, reader

    def prepare(self) -> Coro[int]:
        """Read the pages that fit, and return the size of the whole response, or one that is too large to send."""
        services, reader, size = self._services, self._reader, 0
        yield from reader.open()
        while not reader.is_done and (not size or services.held_bytes < HELD_BYTES_MAX * services.memory_scale):
            self.parts.append(convert.encode_key_values((yield from reader.next_page())))
            size += len(self.parts[-1])
            services.held_bytes += len(self.parts[-1])
        rest = reader.preview()
        while not rest.is_done:
            size += sum([convert.encoded_size(*each) for each in (yield from rest.next_sizes())])
            if size > RESPONSE_BYTES_MAX:
                return size
        summary = yield from rest.summary()
        message = convert.fill_range(services.responses.new(pb.RangeResponse, summary.revision), summary)
        self.ending = message.SerializeToString()
        return size + len(self.ending)

    def take_part(self) -> bytes:
        """Remove and return the first page that is held."""
        self._services.held_bytes -= len(self.parts[0])
        return self.parts.popleft()


async def serve_long_range(context: CallContext, request: Any) -> None:
    """Answer KV.Range. A call takes no turn from the other long reads while it waits for its client."""
    call, turn = context.call, context.services.long_reads
    assert isinstance(call, GrpcCall), "only gRPC sends a response in parts"
    reader = PagedRange((await context.log_in()).store, convert.range_request(request))
    response = _Response(context, reader)
    try:
        async with turn:
            call.begin_response(await context.run(response.prepare()))
        while response.parts:
            call.send_part(response.take_part())
            await context.drained()
        while not reader.is_done:
            async with turn:
                call.send_part(convert.encode_key_values(await context.run(reader.next_page())))
            await context.drained()
        call.send_part(response.ending)
    finally:
        while response.parts:
            response.take_part()
