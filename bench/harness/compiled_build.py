"""Switches the benchmark to the compiled build if build/compiled holds one of the clone's current sources.

That directory is the unpacked result of `make wheel`.
"""

import os
import sys
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path

from argosy.node.base.child_process import child_environment

COMPILED_BUILD_DIR = "build/compiled"
INTERPRETED_ENV_VAR = "ARGOSY_BENCH_PLAIN"  # Set this variable to measure interpreted Python in any case.


def exec_compiled_build(root: Path) -> None:
    """Re-execute this command with the compiled build of the clone at `root`, if there is one for this Python.

    An outdated build is ignored with a warning.
    """
    build_dir = root / COMPILED_BUILD_DIR
    if os.environ.get(INTERPRETED_ENV_VAR) or not any(
        (build_dir / f"argosy/node/raftstore/store{suffix}").is_file() for suffix in EXTENSION_SUFFIXES
    ):
        return
    if not _is_up_to_date(root, build_dir):
        print(
            f"measuring interpreted Python: {COMPILED_BUILD_DIR} is out of date; to rebuild it, run `make wheel` and "
            f"`pip install --no-deps --target {COMPILED_BUILD_DIR} dist/*.whl`",
            file=sys.stderr,
        )
        return
    os.execve(sys.executable, [sys.executable, "-m", "argosy.bench", *sys.argv[1:]], child_environment(build_dir))


def _is_up_to_date(root: Path, build_dir: Path) -> bool:
    """Return whether the build contains an identical copy of every source file in the clone."""
    # In a clone, most sub-packages of `argosy` are links.
    directories = os.walk(root / "argosy", followlinks=True)
    sources = [
        Path(directory, name).relative_to(root)
        for directory, _, names in directories
        for name in names
        if name.endswith(".py")
    ]
    return all(
        (build_dir / each).is_file() and (build_dir / each).read_bytes() == (root / each).read_bytes()
        for each in sources
    )
