"""Where a busy range is split: the scripts of tests/txn/loads/, with real reads and writes for its load."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from argosy.ranges.state.split import FindLoadSplitKey, SplitKeyResponse
from tests.golden import Verb, run_script, scripts
from tests.txn.support.script_harness import ScriptHarness, format_key

VERBS = ("split", "begin", "elect", "load", "watch")


class Loaded(ScriptHarness):
    """A range that is asked for much, and asked where the middle of that lies."""

    def __init__(self) -> None:
        super().__init__()
        self.last: Any = None

    @property
    def verbs(self) -> dict[str, Verb]:
        return {name: verb for name, verb in super().verbs.items() if name in VERBS}

    def record_prewrite(self, message: Any, reply: Any) -> None:
        self.last = reply

    def on_load(self, count: str, how: str, *words: str) -> None:
        """So many requests for each: `load 50 read a b`, `load 50 put a`, `load 50 scan a-z`, which T1 makes."""
        for number in range(int(count)):
            for word in words:
                if how == "put":
                    list(self.on_put(f"P{word}{number}", f"{word}=1"))
                else:
                    list(self.on_read("-", word) if how == "read" else self.on_scan("T1", word))
                list(self.on_apply())

    def on_watch(self, now: str) -> Iterator[str]:
        """The driver's question to the first range, at that second: `watch 3`."""
        said = self.ranges[0].send(FindLoadSplitKey(), float(now))
        if type(self.last) is SplitKeyResponse:
            said += " not known yet" if self.last.key is None else f" {format_key(self.last.key)}"
        yield said


@pytest.mark.parametrize("path", scripts(Path(__file__).parent / "load_splits"), ids=lambda path: path.stem)
def test_script(path: Path, rewrite: bool) -> None:
    run_script(path, Loaded().verbs, rewrite)
