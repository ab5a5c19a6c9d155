"""Tests of the build backend for compiled wheels."""

import ast
import inspect
import pkgutil
import subprocess
import sys
import tomllib
from importlib import import_module
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
PRELUDE = """
import sys
sys.path.insert(0, "argosy/building")
import backend
modules = backend.compiled_modules()
"""
COMPILE = """
from mypyc.build import mypycify
print(len(modules), len(mypycify([*backend.MYPYC_OPTIONS, *modules], target_dir=sys.argv[1])))
"""


def run_with_backend(code: str, *arguments: str) -> list[str]:
    command = (sys.executable, "-c", PRELUDE + code, *arguments)
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout.split()


@pytest.mark.longest
def test_mypyc_accepts_all_compiled_modules(tmp_path: Path) -> None:
    """The test stops before the C compiler runs, because not every machine has one."""
    pytest.importorskip("mypyc")
    modules, extensions = map(int, run_with_backend(COMPILE, str(tmp_path))[-2:])
    assert extensions == modules + 1 > 50, "expected one extension per module, plus the shared library"


def test_the_level_of_optimization_can_be_chosen() -> None:
    assert run_with_backend("print(backend.optimization_level({'optimize': '3'}))") == ["3"]
    with pytest.raises(AssertionError, match="optimize must be one of 0, 1, 2, 3, not 'fast'"):
        run_with_backend("backend.optimization_level({'optimize': 'fast'})")


def test_no_compiled_coroutine_waits_while_it_handles_an_error() -> None:
    """mypyc keeps that error in the thread, where the next coroutine would replace it."""
    mistakes = [
        f"{path}:{node.lineno}"
        for path in run_with_backend("print(*modules)")
        for statement in ast.walk(ast.parse((ROOT / path).read_text("utf-8")))
        if isinstance(statement, ast.Try)
        for part in (*statement.handlers, *statement.finalbody)
        for node in ast.walk(part)
        if isinstance(node, ast.Yield | ast.YieldFrom | ast.Await)
    ]
    assert not mistakes


def test_no_compiled_coroutine_is_defined_inside_a_function() -> None:
    """mypyc frees its scope when it finishes, after which `close` raises AttributeError."""
    mistakes = {
        f"{path}:{inner.lineno}"
        for path in run_with_backend("print(*modules)")
        for outer in ast.walk(ast.parse((ROOT / path).read_text("utf-8")))
        if isinstance(outer, ast.FunctionDef)
        for inner in ast.walk(outer)
        if isinstance(inner, ast.FunctionDef) and inner is not outer
        if any(isinstance(node, ast.Yield | ast.YieldFrom) for node in ast.walk(inner))
    }
    assert not mistakes


def test_no_interpreted_class_derives_from_a_compiled_one_that_forbids_it() -> None:
    """mypyc cannot see this mistake. The compiled build would raise TypeError when it creates an instance."""
    compiled = {path.removesuffix(".py").replace("/", ".") for path in run_with_backend("print(*modules)")}
    for module in pkgutil.walk_packages(import_module("argosy").__path__, "argosy."):
        if not module.name.endswith("__main__"):
            import_module(module.name)
    mistakes = [
        f"{child.__module__}.{child.__name__} derives from {base.__name__}"
        for name in compiled
        for base in vars(sys.modules[name]).values()
        if isinstance(base, type) and base.__module__ == name and not issubclass(base, BaseException)
        for child in type.__subclasses__(base)
        if child.__module__.startswith("argosy.") and child.__module__ not in compiled
        if "allow_interpreted_subclasses" not in inspect.getsource(base)
    ]
    assert not mistakes


def test_every_data_file_is_declared() -> None:
    """setuptools leaves the others out of the source distribution and the wheel."""
    declared = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["tool"]["setuptools"]["package-data"]
    folders = {ROOT / name.replace(".", "/"): patterns for name, patterns in declared.items()}
    included = {file for folder, patterns in folders.items() for each in patterns for file in folder.glob(each)}
    files = {each for each in (ROOT / "argosy").rglob("[!.]*", recurse_symlinks=True) if each.is_file()}
    assert {each for each in files if each.suffix != ".py" and "__pycache__" not in each.parts} == included
