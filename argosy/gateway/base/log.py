"""The log that a node and its gateway share: lines on standard error, as text or JSON."""

import logging
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

import structlog
from structlog.typing import FilteringBoundLogger

from argosy.node.base.containment import count_error, origin_of
from argosy.node.base.terminal import escape_control_chars

type Log = FilteringBoundLogger


def first_error(error: BaseException) -> BaseException:
    """Return the first error in a group, or an error that is no group."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error


class _StderrLogger:
    """The sink of rendered lines. A node keeps serving if the reader of its log goes away or the log's disk is full."""

    def _write(self, line: str) -> None:
        with suppress(OSError):
            sys.stderr.write(line + "\n")
            sys.stderr.flush()

    info = warning = error = _write


class _ForwardingHandler(logging.Handler):
    """A handler that passes the records of the standard `logging` module to the node's log."""

    def __init__(self, log: Any) -> None:
        super().__init__(logging.WARNING)
        self._log = log

    def emit(self, record: logging.LogRecord) -> None:
        """Write one record as one line."""
        write = self._log.error if record.levelno >= logging.ERROR else self._log.warning
        error = record.exc_info and record.exc_info[1]
        facts = {"why": escape_control_chars(repr(error)), "where": origin_of(first_error(error))} if error else {}
        if error and record.levelno >= logging.ERROR:  # The servers of HTTP and gRPC report a failed handler so.
            count_error(facts["where"])
        write(escape_control_chars(record.getMessage()), **facts)


@contextmanager
def node_log(as_json: bool, store: int = 0) -> Iterator[Any]:
    """Yield the log. Within the block it also receives the warnings that lower layers send to the logger "argosy".

    With `argosy start --cores`, each line has the number of its `store`.
    """
    colors = sys.stderr.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"
    renderer: Any = structlog.processors.JSONRenderer() if as_json else structlog.dev.ConsoleRenderer(colors=colors)
    log = structlog.wrap_logger(
        _StderrLogger(),
        processors=[structlog.processors.add_log_level, structlog.processors.TimeStamper(fmt="iso"), renderer],
        wrapper_class=structlog.make_filtering_bound_logger("info"),
    ).bind(**({"store": store} if store else {}))
    logger, forwarder = logging.getLogger("argosy"), _ForwardingHandler(log)
    logger.addHandler(forwarder)
    try:
        yield log
    finally:
        logger.removeHandler(forwarder)
