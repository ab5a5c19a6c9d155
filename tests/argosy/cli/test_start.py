"""Tests of the shutdown of `argosy start`."""

from signal import SIGINT, SIGTERM, raise_signal

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from argosy.cli import start
from argosy.node.drivers.trio import TrioDriver


def test_ctrl_c_during_forced_shutdown_raises_keyboard_interrupt(tmp_path, monkeypatch):
    class Driver(TrioDriver):
        async def run(self):
            raise_signal(SIGTERM)
            await wait_all_tasks_blocked()
            raise_signal(SIGTERM)  # The second signal stops the node immediately, and no task waits for a third.
            raise_signal(SIGINT)
            await trio.sleep_forever()

    monkeypatch.setattr(start, "TrioDriver", Driver)
    with pytest.raises(KeyboardInterrupt):
        start.start_command.callback(
            **start.start_command.make_context("start", [f"--data={tmp_path}", "--listen=127.0.0.1:0"]).params
        )
