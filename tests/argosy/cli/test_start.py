"""`argosy start`, up to its end."""

from importlib import import_module
from signal import SIGINT, SIGTERM, raise_signal

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from argosy.node.drivers.trio import TrioDriver

start = import_module("argosy.cli.start")  # the package has a command of that name


def test_ctrl_c_once_more_while_a_node_ends_is_an_ordinary_interrupt(tmp_path, monkeypatch):
    class Driver(TrioDriver):
        async def run(self):
            raise_signal(SIGTERM)
            await wait_all_tasks_blocked()
            raise_signal(SIGTERM)  # the second one ends it at once, and nobody waits for a third
            raise_signal(SIGINT)
            await trio.sleep_forever()

    monkeypatch.setattr(start, "TrioDriver", Driver)
    with pytest.raises(KeyboardInterrupt):
        start.run(str(tmp_path), "127.0.0.1:0", None, None, (), None, False, 3_600.0, False)
