"""The text of a trace: a waterfall of at most 100 columns, its legend, and one sentence on where the time went."""

from bisect import bisect_left
from itertools import accumulate
from textwrap import fill
from typing import Final, NamedTuple

from argosy.node.protocol.recorder import by_cause
from argosy.txn.tracing.recording import ClientRecorder, TracedRequest

LINE_COLUMNS: Final = 100
BAR_COLUMNS: Final = 34
ROWS_MAX: Final = 60
MAIN_NODE_FRACTION: Final = 0.75  # The summary names a node that has this much of the largest cause.
_ROW: Final = "{:<19.19} {:<7} {:>5} {:>4} {:>7} |{}| {}"


class Cause(NamedTuple):
    """The character that draws a cause, and the words for it. `{}` stands for the nodes that had most of its time."""

    mark: str
    words: str


# A bar shows the causes in this order, between the two halves of the network's time.
CAUSES: Final = {
    "network": Cause("-", "the network, on the way to {} and back"),
    "leader": Cause("E", "a change of leader"),
    "routing": Cause("R", "finding a range that had split, merged or moved"),
    "silence": Cause("?", "waiting for {} without a reply"),
    "busy": Cause("B", "waiting for {} to accept requests"),
    "control": Cause("P", "requests to the placement driver"),
    "timestamp": Cause("T", "getting timestamps from the placement driver"),
    "lock": Cause("L", "waiting for another transaction's lock or intent"),
    "conflict": Cause("X", "a conflict with another transaction"),
    "node": Cause("#", "work on {}"),
    "disk": Cause("D", "waiting for the disk on {}"),
    "consensus": Cause("C", "consensus, waiting for the followers of {}"),
    "wait": Cause("W", "waiting for an event or a timer"),
    "request": Cause("=", "requests to {}, without details"),
    "client": Cause(" ", "work in the client"),
    "program": Cause(" ", "the program, between its calls"),
}
_UNKNOWN: Final = Cause("*", "a cause that only a later release knows")


def draw(recorder: ClientRecorder) -> str:
    """Return the waterfall, the legend and the summary. Of too many requests, the longest are drawn."""
    requests = recorder.requests()
    if not requests:
        return summarize(recorder)
    total = recorder.seconds
    longest = sorted(range(len(requests)), key=lambda index: -requests[index].seconds)[:ROWS_MAX]
    axis = "0" + f"{_milliseconds(total)} ms".rjust(BAR_COLUMNS - 1)
    lines = [_ROW.format("request", "plane", "range", "node", "ms", axis, "")]
    lines += [line for index in sorted(longest) for line in _rows(requests[index], total)]
    if hidden := len(requests) - len(longest) + recorder.omitted:
        lines.append(f"({hidden:,} more not shown)")
    lines.append("")
    for cause, seconds in sorted(by_cause(recorder.shares).items(), key=lambda item: -item[1]):
        if (percent := f"{seconds / total:.0%}") != "0%":
            lines.append(f"{CAUSES.get(cause, _UNKNOWN).mark} {cause:<10}{_milliseconds(seconds):>7} ms {percent:>4}")
    return "\n".join([*(line[:LINE_COLUMNS].rstrip() for line in lines), "", fill(summarize(recorder), LINE_COLUMNS)])


def _rows(request: TracedRequest, total: float) -> list[str]:
    """Return the row of a request. A key that does not fit after the bar gets a line of its own."""
    scale = BAR_COLUMNS / total if total else 0.0
    first = min(round(request.start * scale), BAR_COLUMNS - 1)
    end = min(round((request.start + request.seconds) * scale), BAR_COLUMNS)
    bar = (" " * first + _marks(request, max(1, end - first))).ljust(BAR_COLUMNS)
    note = request.failure or request.key_name or ""
    place = request.plane, request.range or "", request.node or ""
    row = _ROW.format("  " * request.depth + request.kind, *place, _milliseconds(request.seconds), bar, "")
    return [row + note] if request.failure or len(row + note) <= LINE_COLUMNS else [row, f"    {note}"]


def _marks(request: TracedRequest, width: int) -> str:
    """Return a bar in which each column has the mark of the cause at its middle."""
    one_way = "network", request.causes.get("network", 0.0) / 2
    inner = [(cause, request.causes[cause]) for cause in CAUSES if cause in request.causes and cause != "network"]
    parts = [one_way, *inner, one_way]
    ends = list(accumulate(seconds for _, seconds in parts))
    if not ends[-1]:
        return "." * width
    middles = [ends[-1] * (column + 0.5) / width for column in range(width)]
    return "".join(CAUSES[parts[bisect_left(ends, each)][0]].mark for each in middles)


def summarize(recorder: ClientRecorder) -> str:
    """Return a sentence that names the largest cause, and any conflicts."""
    causes = by_cause(recorder.shares)
    if not causes:
        return "No time was spent in the database."
    cause = max(causes, key=causes.__getitem__)
    by_node = {node: seconds for (name, node), seconds in list(recorder.shares.items()) if name == cause}
    node = max(by_node, key=by_node.__getitem__)
    place = f"node {node}" if node else "a node"
    if by_node[node] < MAIN_NODE_FRACTION * causes[cause]:
        place = "several nodes"
    words = CAUSES.get(cause, _UNKNOWN).words.format(place)
    sentence = f"Of {_milliseconds(recorder.seconds)} ms, {causes[cause] / recorder.seconds:.0%} went to {words}"
    if not recorder.conflicts:
        return f"{sentence}."
    attempts = "1 attempt" if recorder.conflicts == 1 else f"{recorder.conflicts:,} attempts"
    return f"{sentence}, {'which' if cause == 'conflict' else 'and a conflict'} aborted {attempts}."


def _milliseconds(seconds: float) -> str:
    return f"{seconds * 1e3:,.{2 if seconds < 1 else 0}f}"
