"""The export of a trace as OpenTelemetry spans, with the semantic conventions for database clients."""

from typing import Final

from opentelemetry.context import Context, attach, create_key, get_current, get_value, set_value
from opentelemetry.trace import Span, SpanKind, StatusCode, Tracer, get_current_span, set_span_in_context

from argosy.node.base.clock import wall_time
from argosy.node.base.errors import AddressError, ArgosyError
from argosy.node.protocol.recorder import by_cause
from argosy.node.transport.address import parse_address
from argosy.ranges.routing.range_cache import RangeCache
from argosy.txn.tracing.recording import ClientRecorder, TracedRequest
from argosy.txn.tracing.waterfall import summarize

_BLOCK: Final = create_key("argosy.block")  # the key of the innermost `BlockSpan` in a context
_CAUSES_MAX: Final = 8  # A chain of causes can be a cycle.


class BlockSpan:
    """The span of a traced block. It is the current span from its creation to its `end`."""

    def __init__(self, tracer: Tracer, recorder: ClientRecorder, name: str) -> None:
        self._tracer = tracer
        self._recorder = recorder
        self._wall_nanoseconds = round(wall_time() * 1e9)
        self._entered_at = recorder.now()
        self.outer = _without_ended_blocks(get_current())
        attributes = {"db.system.name": "argosy"} | ({"db.operation.name": name} if name else {})
        start = self._wall_nanoseconds
        self.span = tracer.start_span(name or "argosy", self.outer, SpanKind.CLIENT, attributes, start_time=start)
        self.has_ended = False
        attach(set_value(_BLOCK, self, set_span_in_context(self.span, self.outer)))

    def end(self, error: BaseException | None, range_cache: RangeCache) -> None:
        """End the span, and add one under it for each request."""
        root, recorder = self.span, self._recorder
        self.has_ended = True
        # `detach` would fail if a generator's block ends in another task, and would undo any later block.
        attach(_without_ended_blocks(get_current()))
        root.set_attributes({"argosy.summary": summarize(recorder), "argosy.omitted": recorder.omitted})
        root.set_attributes({f"argosy.seconds.{cause}": each for cause, each in by_cause(recorder.shares).items()})
        if (failure := _database_error(error)) is not None:
            # The errors of the DB-API driver have `sqlstate`, and those of the engine `state`.
            state = getattr(failure, "sqlstate", None) or getattr(failure, "state", None)
            if state is not None:
                root.set_attribute("db.response.status_code", state)
            _fail(root, state or type(failure).__qualname__)  # Its message can hold keys.
        if root.is_recording() and recorder.started_at is not None:
            self._add_requests(recorder.started_at, range_cache)
        root.end(self._nanoseconds(recorder.now()))

    def _add_requests(self, started_at: float, range_cache: RangeCache) -> None:
        parents = [self.span]
        for request in self._recorder.requests():
            del parents[request.depth + 1 :]
            context = set_span_in_context(parents[-1])
            is_local = request.node == self._recorder.node and not request.depth
            attributes = _attributes(request) | _server(None if is_local else range_cache.address(request.node))
            start = self._nanoseconds(started_at + request.start)
            span = self._tracer.start_span(request.kind, context, SpanKind.CLIENT, attributes, start_time=start)
            if request.failure:
                _fail(span, request.failure)
            span.end(self._nanoseconds(started_at + request.start + request.seconds))
            parents.append(span)

    def _nanoseconds(self, moment: float) -> int:
        """Convert a time of the recorder's clock to one since the epoch."""
        return self._wall_nanoseconds + round((moment - self._entered_at) * 1e9)


def _without_ended_blocks(context: Context) -> Context:
    """Return a context as it was before the blocks that are current in it although they have ended."""
    block = get_value(_BLOCK, context)
    while isinstance(block, BlockSpan) and block.has_ended and get_current_span(context) is block.span:
        context = block.outer
        block = get_value(_BLOCK, context)
    return context


def _database_error(error: BaseException | None) -> ArgosyError | None:
    """Return the database's error that has ended a block, also if a library such as SQLAlchemy has wrapped it."""
    for _ in range(_CAUSES_MAX):
        if error is None or isinstance(error, ArgosyError):
            return error
        error = error.__cause__
    return None


def _server(address: str | None) -> dict[str, str | float]:
    if not address:
        return {}
    try:
        host, port = parse_address(address)
    except AddressError:  # It is the path of a Unix socket.
        return {"server.address": address}
    return {"server.address": host, "server.port": port}


def _attributes(request: TracedRequest) -> dict[str, str | float]:
    attributes: dict[str, str | float | None] = {
        "db.system.name": "argosy",
        "db.operation.name": request.kind,
        "argosy.plane": request.plane,
        "argosy.range": request.range,
        "argosy.node": request.node,
        "argosy.key": request.key_name,
        **{f"argosy.seconds.{cause}": seconds for cause, seconds in request.causes.items()},
    }
    return {name: value for name, value in attributes.items() if value is not None}


def _fail(span: Span, error_type: str) -> None:
    span.set_attribute("error.type", error_type)
    span.set_status(StatusCode.ERROR)
