"""Choice of a split key by load: the scripts in tests/txn/golden/load_splits/, driven by real reads and writes."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from argosy.ranges.base.messages import HotSpot
from argosy.ranges.state.split import FindLoadSplitKey, SplitKeyResponse
from tests.golden import Verb, run_script, scripts
from tests.txn.support.script_harness import ScriptHarness, format_key

VERBS = ("split", "begin", "elect", "load", "find_split_key")


class LoadSplitHarness(ScriptHarness):
    """A harness that generates load on a range and asks it for a split key."""

    def __init__(self) -> None:
        super().__init__()
        self.last_reply: Any = None

    @property
    def verbs(self) -> dict[str, Verb]:
        return {name: verb for name, verb in super().verbs.items() if name in VERBS}

    def observe_reply(self, message: Any, reply: Any) -> None:
        self.last_reply = reply

    def on_load(self, count: str, kind: str, *words: str) -> None:
        """Send `count` requests per key or span: `load 50 read a b`, `load 50 put a`, `load 50 scan a-z` (as T1)."""
        for number in range(int(count)):
            for word in words:
                if kind == "put":
                    list(self.on_put(f"P{word}{number}", f"{word}=1"))
                else:
                    list(self.on_read("-", word) if kind == "read" else self.on_scan("T1", word))
                list(self.on_apply())

    def on_find_split_key(self, now: str) -> Iterator[str]:
        """Send the placement driver's FindLoadSplitKey to the first range at second `now`: `find_split_key 3`."""
        line = self.ranges[0].send(FindLoadSplitKey(), float(now))
        if type(self.last_reply) is SplitKeyResponse:
            line += " still sampling" if self.last_reply.key is None else f" {format_key(self.last_reply.key)}"
        elif type(self.last_reply) is HotSpot:
            line += f" {self.last_reply.pattern} {format_key(self.last_reply.key)}"
        yield line


@pytest.mark.parametrize("path", scripts(Path(__file__).parent / "load_splits"), ids=lambda path: path.stem)
def test_split_key_follows_the_load(path: Path, rewrite: bool) -> None:
    run_script(path, LoadSplitHarness().verbs, rewrite)
