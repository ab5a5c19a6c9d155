"""The export of a trace as OpenTelemetry spans, with the semantic conventions for database clients."""

from opentelemetry.trace import Span, SpanKind, StatusCode, Tracer, set_span_in_context

from argosy.node.protocol.recorder import by_cause
from argosy.txn.tracing.recording import ClientRecorder, TracedRequest
from argosy.txn.tracing.waterfall import summarize


def export_spans(
    tracer: Tracer, recorder: ClientRecorder, name: str, epoch: float, error: BaseException | None
) -> None:
    """Add a span under the current one, and under that a span for each request. The trace began at `epoch`."""

    def nanoseconds(offset: float) -> int:
        return round(epoch * 1e9) + round(offset * 1e9)

    attributes = {"db.system.name": "argosy"} | ({"db.operation.name": name} if name else {})
    root = tracer.start_span(name or "argosy", None, SpanKind.CLIENT, attributes, start_time=nanoseconds(0))
    root.set_attributes({"argosy.summary": summarize(recorder), "argosy.omitted": recorder.omitted})
    root.set_attributes({f"argosy.seconds.{cause}": each for cause, each in by_cause(recorder.shares).items()})
    if isinstance(error, Exception):
        _fail(root, type(error).__qualname__)  # Its message can hold keys.
    parents = [root]
    for request in recorder.requests() if root.is_recording() else ():
        del parents[request.depth + 1 :]
        context = set_span_in_context(parents[-1])
        start = nanoseconds(request.start)
        span = tracer.start_span(request.kind, context, SpanKind.CLIENT, _attributes(request), start_time=start)
        if request.failure:
            _fail(span, request.failure)
        span.end(nanoseconds(request.start + request.seconds))
        parents.append(span)
    root.end(nanoseconds(recorder.seconds))


def _attributes(request: TracedRequest) -> dict[str, str | float]:
    attributes: dict[str, str | float | None] = {
        "db.system.name": "argosy",
        "db.operation.name": request.kind,
        "argosy.plane": request.plane,
        "argosy.range": request.range,
        "argosy.node": request.node,
        "argosy.key": None if request.key is None else request.key.decode(errors="backslashreplace"),
        **{f"argosy.seconds.{cause}": seconds for cause, seconds in request.causes.items()},
    }
    return {name: value for name, value in attributes.items() if value is not None}


def _fail(span: Span, error_type: str) -> None:
    span.set_attribute("error.type", error_type)
    span.set_status(StatusCode.ERROR)
