"""Each check reports a fault in a small project that has one, and accepts the correct form."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.tidy import caches, dead, handlers, imports, prose, sizes
from tests.tidy.sources import LINKED_FOLDERS, PACKAGES, modules

ROOT = Path(__file__).resolve().parents[2]
SIMULATOR_LAYERS = ("runner", "injectors", "workloads", "invariants", "real_files", "checkers")


def write(root: Path, name: str, text: str) -> None:
    path = root / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


CASES = [
    (
        handlers.waits_in_handlers,
        "sql_lite_frontend/session/a.py",
        "def f():\n try: ...\n finally: yield\n",
        "yield inside",
    ),
    *(
        (handlers.errors_caught_without_undo, "sql_lite_frontend/executor/a.py", f"def f():\n {body}\n", "f catches")
        for body in (
            "try: ...\n except (KeyError, SqlError): pass",
            "try: ...\n except Exception:\n  if a: return\n  raise",
            "with suppress(SqlError): ...",
        )
    ),
    (caches.unlisted_caches, "txn/a.py", "@lru_cache(8)\ndef f(x): ...\n", "txn.a:f looks like a cache"),
    (caches.unlisted_caches, "txn/a.py", "class A:\n def f(s):\n  s._cache = {}\n", "txn.a:A._cache looks like"),
    (
        caches.unlisted_caches,
        "txn/a.py",
        "def f(x):\n if x not in _S:\n  _S[x] = g(x)\n return _S[x]\n",
        "txn.a:_S looks like",
    ),
    (sizes.long_functions, "txn/long.py", "def run():\n" + "    x = 1\n" * 50, "run has 51 lines"),
    (imports.foreign_imports, "ranges/disk.py", "import lmdb\n", "imports lmdb"),
    (
        imports.foreign_imports,
        "node/raftstore/store.py",
        "def now():\n    from time import monotonic\n",
        "imports time",
    ),
    (imports.foreign_imports, "txn/new.py", "import numpy\n", "numpy has no owner"),
    (imports.foreign_imports, "txn/near.py", "from . import new\n", "relative import"),
    (imports.core_imports, "node/raft/core.py", "from argosy.node.base import codec\n", "core imports argosy.node"),
    (
        imports.lazy_names_in_dataclasses,
        "txn/a.py",
        "lazy from b import B\n@dataclass(slots=True)\nclass A:\n    b: 'B | None'\n",
        "dataclass resolves B",
    ),
    (imports.core_imports, "node/raft/log.py", "import sortedcontainers\n", "core imports sortedcontainers"),
    (prose.broken_references, "README.md", "see node/absent.py\n", "node/absent.py does not exist"),
    (prose.broken_references, "docs/internals/a.md", "see node/absent.py\n", "node/absent.py does not exist"),
    (prose.broken_references, "txn/a.py", '"""See txn/a.py:Gone."""\n', "txn/a.py:Gone does not exist"),
    (prose.broken_links, "docs/a.md", "[b](b.md)\n", "b.md does not exist"),
    (prose.broken_links, "docs/a.md", "[`Absent.run`](../node/__init__.py)\n", "Absent.run does not exist"),
    (prose.broken_links, "docs/a.md", "# Title\n[b](a.md#other)\n", "a.md#other does not exist"),
    (prose.broken_references, "txn/a.py", "class A:\n    x = 1\n# txn/a.py:A.y\n", "txn/a.py:A.y does not exist"),
    (prose.missing_pages, "txn/a.py", 'HINT = "see docs/a.md"\n', "docs/a.md does not exist"),
    (prose.missing_pages, "examples/a.yaml", "# docs/a.md#b\n", "docs/a.md#b does not exist"),
    (prose.unfinished_words, "txn/a.py", "# TO" + "DO: later\n", "finish the work"),
    (prose.sleeping_tests, "tests/txn/test_a.py", "import time\ntime.sleep(1)\n", "time.sleep in a test"),
    (imports.root_name_imports, "tests/test_a.py", "import " + "txn.errors\n", "imports txn.errors"),
]


@pytest.mark.parametrize(("check", "name", "text", "finding"), CASES)
def test_fault_is_reported(tmp_path, check, name, text, finding):
    write(tmp_path, name, text)
    assert any(finding in each for each in check(tmp_path))


GOOD = [
    (sizes.long_functions, "txn/long.py", "def run():\n" + "    x = 1\n" * 49),
    (imports.foreign_imports, "node/base/codec.py", "import cbor2\nimport struct\n"),
    (imports.core_imports, "node/raft/core.py", "from argosy.node.raft import log\nimport heapq\n"),
    (prose.broken_references, "txn/a.py", '"""See txn/a.py:A.y."""\nclass A:\n    y: int = 1\n'),
    (prose.broken_links, "docs/a.md", "# The `--at` flag\n[b](#the---at-flag) [c](https://example.org)\n"),
    (prose.sleeping_tests, "tests/live/test_a.py", "import time\ntime.sleep(1)\n"),
]


@pytest.mark.parametrize(("check", "name", "text"), GOOD)
def test_allowed_code_is_not_reported(tmp_path, check, name, text):
    write(tmp_path, name, text)
    assert check(tmp_path) == []


def skeleton(root: Path) -> None:
    """Create the project's modules as empty files, with its import contracts."""
    for name, _ in modules(ROOT, *PACKAGES):
        write(root, name, "")
    for link in (ROOT / "argosy").iterdir():
        if link.is_symlink():
            (root / "argosy" / link.name).symlink_to(link.readlink())
    for package in ("", "simulator/", *(f"simulator/{each}/" for each in SIMULATOR_LAYERS)):
        write(root, f"tests/{package}__init__.py", "")
    shutil.copy(ROOT / "pyproject.toml", root / "pyproject.toml")


def lint_imports(root: Path) -> str:
    command = [str(Path(sys.executable).parent / "lint-imports"), "--no-cache"]
    done = subprocess.run(command, cwd=root, capture_output=True, text=True, timeout=60, check=False)
    return " ".join(done.stdout.split())


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize(
    ("name", "text", "finding"),
    [
        ("node/raftstore/store.py", "import argosy.ranges\n", "argosy.node is not allowed to import argosy.ranges"),
        ("ranges/__init__.py", "import argosy.api\n", "argosy.ranges is not allowed to import argosy.api"),
        (
            "node/replica/replica.py",
            "if TYPE_CHECKING:\n    import argosy.node.raftstore.store\n",
            "argosy.node.replica is not allowed to import argosy.node.raftstore",
        ),
        ("txn/unlisted/__init__.py", "", "not listed as layers: - argosy.txn.unlisted"),
        ("txn/__init__.py", "import argosy.ranges\n", "kept, 0 broken"),
    ],
)
def test_layer_contracts_are_enforced(tmp_path, name, text, finding):
    skeleton(tmp_path)
    write(tmp_path, name, text)
    assert finding in lint_imports(tmp_path)


def test_dead_code_is_reported(tmp_path):
    write(tmp_path, "txn/a.py", "def nobody_calls():\n    return 1\n\ndef test_calls():\n    return 2\n")
    write(tmp_path, "tests/test_a.py", "from txn import a\n\ndef unused_in_tests():\n    return a.test_calls()\n")
    assert dead.dead_code(tmp_path) == ["txn/a.py:1: unused function 'nobody_calls'"]


def test_empty_coroutine_is_not_dead_code(tmp_path):
    write(tmp_path, "txn/a.py", "def flow():\n    return\n    yield\n\nflow()\n")
    assert dead.dead_code(tmp_path) == []


def test_every_root_folder_is_linked_into_argosy():
    """mypy and import-linter check only the `argosy` package."""
    targets = {link.readlink().as_posix() for link in (ROOT / "argosy").iterdir() if link.is_symlink()}
    assert targets == {f"../{folder}" for folder in LINKED_FOLDERS}
