"""The handling of standard output and standard error when they stop accepting data."""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import TextIO


@contextmanager
def flushed_on_exit() -> Iterator[None]:
    """Flush both streams when a command exits, and turn a failure into exit status 1.

    Click handles a closed pipe while a command writes. Buffered output would otherwise fail only as the interpreter
    shuts down, which prints a BrokenPipeError and exits with status 120. The default action of SIGPIPE is no
    alternative, because a closed socket would then kill the process.
    """
    try:
        yield
    except SystemExit as exit_:
        delivered = flush(sys.stdout, report=not exit_.code)
        flush(sys.stderr)
        if not delivered and not exit_.code:
            sys.exit(1)
        raise


def flush(stream: TextIO | None, report: bool = False) -> bool:
    """Flush a stream, or discard its buffer and all later output. Returns False in the latter case.

    With `report`, a failure other than a closed pipe is explained on standard error.
    """
    if stream is None:
        return True
    try:
        stream.flush()
    except OSError as error:
        null = os.open(os.devnull, os.O_WRONLY)
        os.dup2(null, stream.fileno())
        os.close(null)
        if report and not isinstance(error, BrokenPipeError):
            with suppress(OSError):
                print(f"Error: the output could not be written: {error.strerror}", file=sys.stderr)
        return False
    return True
