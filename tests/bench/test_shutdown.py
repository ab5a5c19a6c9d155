"""How the bench ends when it is told to: in order, and with nothing left behind."""

import signal
import subprocess

import trio
from click.testing import CliRunner

from argosy.bench.cli import BenchGroup
from argosy.bench.harness import processes


def test_sigterm_is_taken_where_ctrl_c_would_be():
    whole = []

    @trio.lowlevel.enable_ki_protection
    def step() -> None:
        signal.raise_signal(signal.SIGTERM)
        whole.append(True)

    async def work() -> None:
        step()
        await trio.sleep_forever()

    group = BenchGroup()
    group.command("work")(lambda: trio.run(work))
    assert CliRunner().invoke(group, ["work"]).exit_code == 130
    assert whole == [True]


def test_ctrl_c_once_more_leaves_no_process_and_no_folder(tmp_path):
    class Impatient(subprocess.Popen):
        def kill(self) -> None:
            signal.raise_signal(signal.SIGINT)
            super().kill()

    folder = tmp_path / "nodes"
    folder.mkdir()
    started = [Impatient(["sleep", "600"]) for _ in range(2)]
    processes.kill_and_clean_up(started, folder)
    assert [each.returncode for each in started] == [-signal.SIGKILL] * 2
    assert not folder.exists()
    assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
