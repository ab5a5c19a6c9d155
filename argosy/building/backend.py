"""The build backend: setuptools, with optional compilation of `node/`, `ranges/` and `txn/` by mypyc.

    pip install --config-settings compile=yes .

Compiling needs a C compiler and several minutes, so interpreted Python is the default. The build loads this file on its
own, before Argosy's dependencies are installed.

Compiled and interpreted code behave the same as long as the sources follow these rules:

- Annotations must hold at run time, where compiled code checks them. mypy misses a value of another type that comes out
  of `Any`, and an attribute that changes while a coroutine is suspended.
- Do not define a generator inside a generator, because it loses the enclosing scope. A generator expression is
  evaluated eagerly, so lazy code must be a function that yields.
- Do not subclass a compiled class or replace its methods, unless `mypyc_attr` allows it.
- msgspec structs, process entry points and code that is found by frame inspection stay interpreted.
- Constants on the hot path are `Final`. An object created for each write is a `Value` or has an explicit constructor.
"""

import tomllib
from functools import partial
from pathlib import Path
from typing import Any

import setuptools
from setuptools import build_meta
from setuptools.build_meta import *  # noqa: F403 - re-exports the other build hooks

COMPILED_PACKAGES = ("node", "ranges", "txn")
MYPYC_OPTIONS = ("--no-warn-unused-ignores",)
LTO_FLAG = "-flto=auto"  # Link-time optimization saves about 4% of the CPU time of a put.
# A module that contains this text defines a msgspec struct, which mypyc cannot compile.
MESSAGE_CLASS_MARKER = "Message, frozen=True, tag="
# The other modules that stay interpreted, each with its reason.
INTERPRETED = {
    "node/base/clock.py": "other code substitutes its own clocks",
    "node/base/codec.py": "fork and signal handling inspect its stack frames",
    "node/drivers/asyncio.py": "signal handling inspects its stack frames",
    "node/drivers/trio_client.py": "only passes control between trio and the client",
    "node/drivers/blocking.py": "signal handling inspects its stack frames",
    "node/base/interrupts.py": "signal handling inspects its stack frames",
    "node/transport/resolver.py": "not on a hot path",
    "node/storage/state/snapshot_export.py": "entry point of a child process",
    "node/base/errors.py": "exceptions with multiple base classes",
    "node/protocol/state_machine.py": "defines msgspec structs",
    "node/protocol/events.py": "defines msgspec structs",
    "node/protocol/tags.py": "only constants, which message classes read when they are defined",
    "node/protocol/ports.py": "defines msgspec structs",
    "node/protocol/requests.py": "base classes of messages",
    "node/storage/state/verify.py": "not on a hot path",
    "node/storage/integrity/inspection.py": "not on a hot path",
    "node/storage/integrity/repair.py": "not on a hot path",
    "node/storage/state/writer_process.py": "entry point of a child process",
    "ranges/state/requests.py": "base classes of messages",
    "ranges/placement/protocol/requests.py": "base classes of messages",
    "ranges/state/split_finder.py": "base classes of messages",
    "txn/protocol/errors.py": "exceptions with multiple base classes",
    "txn/etcd/errors.py": "subclasses of interpreted exceptions",
}


def _compile_requested(settings: dict[str, Any] | None) -> bool:
    return (settings or {}).get("compile") == "yes"


def compiled_modules() -> list[str]:
    """Return the paths of the modules to compile, relative to the repository root."""
    paths = [path for package in COMPILED_PACKAGES for path in sorted(Path(package).rglob("*.py"))]
    # The paths lead through the links in `argosy`, because mypyc derives the module names from them.
    return [f"argosy/{path.as_posix()}" for path in paths if _is_compiled(path)]


def _is_compiled(path: Path) -> bool:
    if path.name == "__init__.py" or path.as_posix() in INTERPRETED:
        return False
    return MESSAGE_CLASS_MARKER not in path.read_text("utf-8")


def get_requires_for_build_wheel(config_settings: dict[str, Any] | None = None) -> list[str]:
    """Return the build requirements. Compiling also needs mypy, and the run-time dependencies for their types."""
    requirements = list(build_meta.get_requires_for_build_wheel(config_settings))
    if _compile_requested(config_settings):
        project = tomllib.loads(Path("pyproject.toml").read_text("utf-8"))["project"]
        requirements += project["dependencies"] + project["optional-dependencies"]["compile"]
    return requirements


def build_wheel(
    wheel_directory: str, config_settings: dict[str, Any] | None = None, metadata_directory: str | None = None
) -> str:
    """Build the wheel, compiled if `compile=yes` is set, and return its file name."""
    if _compile_requested(config_settings):
        from mypyc.build import mypycify

        compiled = mypycify([*MYPYC_OPTIONS, *compiled_modules()], opt_level="2", debug_level="0", multi_file=True)
        shared_library = max(compiled, key=lambda each: len(each.sources))  # The other extensions are import shims.
        shared_library.extra_compile_args = [*shared_library.extra_compile_args, LTO_FLAG]
        shared_library.extra_link_args = [*shared_library.extra_link_args, LTO_FLAG]
        setuptools.setup = partial(setuptools.setup, ext_modules=compiled)
    name: str = build_meta.build_wheel(wheel_directory, config_settings, metadata_directory)
    return name
