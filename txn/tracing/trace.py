"""The trace of the calls in one `with` block."""

from contextvars import ContextVar
from typing import TYPE_CHECKING, Self

from argosy.node.base.clock import wall_time
from argosy.node.protocol.recorder import RECORDERS, by_cause
from argosy.ranges.routing.router import Router
from argosy.txn.tracing.recording import ClientRecorder, TracedRequest
from argosy.txn.tracing.waterfall import draw, summarize

if TYPE_CHECKING:
    from opentelemetry.trace import Tracer

_Entry = tuple[object, ClientRecorder]  # an item of RECORDERS
_ENTERED: ContextVar[tuple[_Entry, ...]] = ContextVar("entered traces", default=())


def _update_recorders(*added: _Entry) -> None:
    """Give each runner its newest open trace. The blocks in generators can end in any order."""
    entries = tuple((run, recorder) for run, recorder in (*_ENTERED.get(), *added) if not recorder.is_closed)
    _ENTERED.set(entries)
    RECORDERS.set(dict(entries))


class Trace:
    """The requests of the calls in a `with db.trace() as trace:` block. `print(trace)` draws them as a waterfall."""

    def __init__(
        self, router: Router, run: object, name: str = "", tracer: "Tracer | None" = None, keys: bool = False
    ) -> None:
        if tracer is not None and not hasattr(tracer, "start_span"):
            raise TypeError(f"tracer must be the result of opentelemetry.trace.get_tracer, not {tracer!r}")
        self._recorder = ClientRecorder(router, keys)
        self._run: object | None = run
        self._name = name
        self._tracer = tracer

    def __enter__(self) -> Self:
        if self._run is None:
            raise RuntimeError("a trace can be entered only once; call db.trace() again")
        _update_recorders((self._run, self._recorder))
        self._run = None
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: object) -> None:
        recorder = self._recorder
        recorder.close()
        _update_recorders()
        if self._tracer is not None and recorder.started_at is not None:
            from argosy.txn.tracing.spans import export_spans

            export_spans(self._tracer, recorder, self._name, wall_time() - recorder.now() + recorder.started_at, error)

    async def __aenter__(self) -> Self:
        return self.__enter__()

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, _: object) -> None:
        self.__exit__(kind, error, None)

    @property
    def requests(self) -> list[TracedRequest]:
        """The first 1,000 requests. Each is followed by those that its node has sent for it."""
        return self._recorder.requests()

    @property
    def omitted(self) -> int:
        """The number of further requests, whose time still counts in `causes`."""
        return self._recorder.omitted

    @property
    def seconds(self) -> float:
        """The time from the start of the first call to the end of the last."""
        return self._recorder.seconds

    @property
    def causes(self) -> dict[str, float]:
        """The division of `seconds` by cause, such as "disk" or "lock". Parallel requests share their time."""
        return by_cause(self._recorder.shares)

    @property
    def summary(self) -> str:
        """One sentence on where the time went."""
        return summarize(self._recorder)

    def __str__(self) -> str:
        return draw(self._recorder)
