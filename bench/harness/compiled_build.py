"""Which form of Argosy a clone measures: the compiled one, once `make compiled` has made it of the same sources.

Owns that choice, and the way there: the command begins anew, with the modules of that form before its own. Does not own
how they are built (argosy/building/backend.py). Read next: bench/cli.py.
"""

import os
import sys
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path

from argosy.node.base.child_process import child_environment

COMPILED_BUILD_DIR = "build/compiled"
INTERPRETED_ENV_VAR = "ARGOSY_BENCH_PLAIN"  # where it is set, plain Python is measured in any case


def exec_compiled_build(root: Path) -> None:
    """Begin this command anew in the compiled form of the clone at `home`, if it has one for this Python.

    One of other sources is left alone, and a line says so.
    """
    build_dir = root / COMPILED_BUILD_DIR
    if os.environ.get(INTERPRETED_ENV_VAR) or not any(
        (build_dir / f"argosy/node/raftstore/store{suffix}").is_file() for suffix in EXTENSION_SUFFIXES
    ):
        return
    if not _is_up_to_date(root, build_dir):
        print(
            f"plain Python is measured: {COMPILED_BUILD_DIR} is of other sources; `make compiled` renews it",
            file=sys.stderr,
        )
        return
    os.execve(sys.executable, [sys.executable, "-m", "argosy.bench", *sys.argv[1:]], child_environment(build_dir))


def _is_up_to_date(root: Path, build_dir: Path) -> bool:
    """Were these modules made of those that lie in the clone now?"""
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
