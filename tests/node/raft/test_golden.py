"""The golden scripts of the Raft core.

tests/golden.py describes the format, and tests/node/raft/script_commands.py lists the commands.
"""

from pathlib import Path

import pytest

from tests.golden import run_script, scripts
from tests.node.raft.script_commands import RaftScript


@pytest.mark.parametrize("path", scripts(Path(__file__).parent / "scripts"), ids=lambda path: path.stem)
def test_golden_script(path: Path, rewrite: bool) -> None:
    run_script(path, RaftScript().verbs(), rewrite)
