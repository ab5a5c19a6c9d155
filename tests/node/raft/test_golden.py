"""Every scenario of this folder: see tests/golden.py for the form, tests/node/raft/script_commands.py for the words."""

from pathlib import Path

import pytest

from tests.golden import run_script, scripts
from tests.node.raft.script_commands import RaftScript


@pytest.mark.parametrize("path", scripts(Path(__file__).parent / "scripts"), ids=lambda path: path.stem)
def test_scenario(path: Path, rewrite: bool) -> None:
    run_script(path, RaftScript().verbs(), rewrite)
