"""The build backend: setuptools, with optional compilation of the hot modules by mypyc.

    pip install --config-settings compile=yes .

A further setting, such as `optimize=2`, chooses the C compiler's level of optimization.

Compiling needs a C compiler and several minutes, so interpreted Python is the default. The build loads this file on its
own, before Argosy's dependencies are installed. `compiled_modules.txt` lists the modules, and
docs/internals/contributing.md has the rules that make both builds behave alike.
"""

import tomllib
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

import setuptools
from setuptools import build_meta
from setuptools.build_meta import *  # noqa: F403 - re-exports the other build hooks

MODULE_LIST = Path(__file__).with_name("compiled_modules.txt")
CORRECTED_RUNTIME = Path("build/runtime")
TYPED_EXTRAS = ("compile", "sql", "etcd", "postgres")  # The compiled modules reach these libraries.
OPTIMIZATION_LEVELS = ("0", "1", "2", "3")
DEFAULT_OPTIMIZATION = "1"
MYPYC_OPTIONS = ("--no-warn-unused-ignores",)
# All modules become one C file of about a million lines. Link-time optimization divides it among the cores. Warnings
# are off, because GCC takes minutes to check a file of that size.
C_FLAGS = ("-flto=auto", "-w", "-Wno-misleading-indentation")


def _compile_requested(settings: dict[str, Any] | None) -> bool:
    return (settings or {}).get("compile") == "yes"


def optimization_level(settings: Mapping[str, object] | None) -> str:
    """Return the level that `optimize` sets, or the default. Raises ValueError."""
    level = str((settings or {}).get("optimize") or DEFAULT_OPTIMIZATION)
    if level not in OPTIMIZATION_LEVELS:
        raise ValueError(f"optimize must be one of {', '.join(OPTIMIZATION_LEVELS)}, not {level!r}")
    return level


def compiled_modules() -> list[str]:
    """Return the paths of the modules to compile. They lead through `argosy`, which gives the modules their names."""
    lines = [line.partition("#")[0].split() for line in MODULE_LIST.read_text("utf-8").splitlines()]
    return [f"argosy/{words[0]}{name}.py" for words in lines for name in words[1:]]


def get_requires_for_build_wheel(config_settings: dict[str, Any] | None = None) -> list[str]:
    """Return the build requirements. Compiling also needs mypy, and the run-time dependencies for their types."""
    requirements = list(build_meta.get_requires_for_build_wheel(config_settings))
    if _compile_requested(config_settings):
        project = tomllib.loads(Path("pyproject.toml").read_text("utf-8"))["project"]
        extras = project["optional-dependencies"]
        requirements += project["dependencies"]
        requirements += [each for name in TYPED_EXTRAS for each in extras[name] if not each.startswith("argosy[")]
    return requirements


def _write_corrected_runtime(original: Path) -> None:
    """Write a copy of mypyc's runtime file in which `yield from` calls `throw` with one argument.

    Python warns about the form with three. In a program that turns warnings into errors, that warning would replace
    every exception that a compiled coroutine passes to an interpreted one.
    """
    source = original.read_text("utf-8").replace("(_m, type, value, traceback, NULL)", "(_m, value, NULL)")
    CORRECTED_RUNTIME.mkdir(parents=True, exist_ok=True)
    (CORRECTED_RUNTIME / original.name).write_text(source, "utf-8")


def build_wheel(
    wheel_directory: str, config_settings: dict[str, Any] | None = None, metadata_directory: str | None = None
) -> str:
    """Build the wheel, compiled if `compile=yes` is set, and return its file name."""
    if _compile_requested(config_settings):
        from mypyc.build import include_dir, mypycify

        level = optimization_level(config_settings)
        compiled = mypycify([*MYPYC_OPTIONS, *compiled_modules()], opt_level=level, debug_level="0")
        shared_library = next(each for each in compiled if each.name.endswith("__mypyc"))  # The others import it.
        _write_corrected_runtime(Path(include_dir(), "misc_ops.c"))
        shared_library.include_dirs = [str(CORRECTED_RUNTIME), *shared_library.include_dirs]
        shared_library.extra_compile_args = [*shared_library.extra_compile_args, *C_FLAGS]
        shared_library.extra_link_args = [*shared_library.extra_link_args, *C_FLAGS]
        setuptools.setup = partial(setuptools.setup, ext_modules=compiled)
    name: str = build_meta.build_wheel(wheel_directory, config_settings, metadata_directory)
    return name
