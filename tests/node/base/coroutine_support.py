"""The helpers that test_coroutine.py shares with other tests."""

from typing import Any

from argosy.node.base.coroutine import (
    Coro,
    CoroutineRunner,
    Send,
)


class Harness:
    """A runner that records requests and results. Messages in `local_replies` are answered immediately."""

    def __init__(self) -> None:
        self.sent: dict[int, Send] = {}
        self.results: list[Any] = []
        self.local_replies: dict[object, object] = {}
        self.runner = CoroutineRunner(
            self.sent.__setitem__, lambda instruction: self.local_replies.get(instruction.message)
        )

    def start(self, coroutine: Coro[Any]) -> None:
        self.runner.start(coroutine, lambda value, error: self.results.append(value if error is None else error))


def yield_all(*instructions: Any) -> Coro[list[Any]]:
    """Yield each instruction in turn, and return the values that resumed the coroutine."""
    results = []
    for instruction in instructions:
        results.append((yield instruction))
    return results
