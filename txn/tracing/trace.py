"""The trace of the calls in one `with` block."""

from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Self

from argosy.node.protocol.recorder import RECORDERS, Recorder, by_cause
from argosy.ranges.routing.router import Router
from argosy.txn.tracing.recording import ClientRecorder, TracedRequest
from argosy.txn.tracing.waterfall import draw, summarize
lazy from argosy.txn.tracing import spans
lazy from argosy.txn.tracing.spans import BlockSpan

if TYPE_CHECKING:
    from opentelemetry.trace import Tracer

_Entry = tuple[object, ClientRecorder]  # the `run` method of a runner, and the recorder of one of its traces


class _OpenRecorders(Mapping[object, Recorder]):
    """The newest open trace of each runner.

    A block in a generator can end at any time, and in another task, which cannot change this task's context.
    Each lookup therefore passes over the traces that have ended.
    """

    def __init__(self, entries: tuple[_Entry, ...]) -> None:
        self.entries = entries

    def _newest(self) -> dict[object, Recorder]:
        return {run: recorder for run, recorder in self.entries if not recorder.is_closed}

    def __getitem__(self, run: object) -> Recorder:
        return self._newest()[run]

    def __iter__(self) -> Iterator[object]:
        return iter(self._newest())

    def __len__(self) -> int:
        return len(self._newest())


def _update_recorders(*added: _Entry) -> None:
    """Add traces to the present context, and drop those that have ended."""
    present = RECORDERS.get()
    earlier = present.entries if isinstance(present, _OpenRecorders) else ()
    entries = tuple((run, recorder) for run, recorder in (*earlier, *added) if not recorder.is_closed)
    RECORDERS.set(_OpenRecorders(entries) if entries else {})


class Trace:
    """The requests of the calls in a `with db.trace() as trace:` block. `print(trace)` draws them as a waterfall."""

    def __init__(
        self,
        router: Router,
        run: object,
        name: str = "",
        tracer: "Tracer | None" = None,
        format_key: Callable[[bytes], str] | None = None,
    ) -> None:
        if tracer is not None and not hasattr(tracer, "start_span"):
            raise TypeError(f"tracer must be the result of opentelemetry.trace.get_tracer, not {tracer!r}")
        self._recorder = ClientRecorder(router, format_key)
        self._range_cache = router.range_cache
        self._span: BlockSpan | None = None
        self._run: object | None = run
        self._name = name
        self._tracer = tracer

    def __enter__(self) -> Self:
        if self._run is None:
            raise RuntimeError("a trace can be entered only once; call db.trace() again")
        if self._tracer is not None:
            self._span = spans.BlockSpan(self._tracer, self._recorder, self._name)
        _update_recorders((self._run, self._recorder))
        self._run = None
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: object) -> None:
        self._recorder.close()
        _update_recorders()
        if self._span is not None:
            self._span.end(error, self._range_cache)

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
