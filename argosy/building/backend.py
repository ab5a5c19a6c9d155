"""How a wheel of Argosy is built: as setuptools does, with its three lower floors compiled if that is asked for.

    pip install --config-settings compile=yes .     takes a C compiler and some minutes

Owns which modules mypyc compiles. The sources are the same, and so is what they do. Does not own what the package
holds (pyproject.toml). A build loads this file alone, before anything that Argosy needs is installed.
"""

import tomllib
from functools import partial
from pathlib import Path
from typing import Any

import setuptools
from setuptools import build_meta
from setuptools.build_meta import *  # noqa: F403 - the other hooks of a build

COMPILED_PACKAGES = ("node", "ranges", "txn")
MYPYC_OPTIONS = ("--no-warn-unused-ignores",)
LTO_FLAG = "-flto=auto"  # the C compiler looks at all modules together: a put then takes some 4 % less of the processor
# msgspec makes these classes: a module with one is not compiled, nor are
MESSAGE_CLASS_MARKER = "Message, frozen=True, tag="
INTERPRETED = {
    "node/base/clock.py": "others make clocks of their own",
    "node/base/codec.py": "a fork looks for its frames",
    "node/drivers/blocking.py": "an interrupt looks for its frames",
    "node/base/interrupts.py": "the same",
    "node/transport/resolver.py": "none of it is hot",
    "node/storage/state/snapshot_export.py": "a process of its own",
    "node/base/errors.py": "exceptions of several kinds at once",
    "node/protocol/state_machine.py": "msgspec makes its values",
    "node/protocol/events.py": "the same",
    "node/protocol/tags.py": "only constants, which message classes read when they are defined",
    "node/protocol/ports.py": "the same",
    "node/protocol/requests.py": "message classes derive from its classes",
    "node/storage/state/verify.py": "none of it is hot",
    "node/storage/integrity/inspection.py": "the same",
    "node/storage/integrity/repair.py": "the same",
    "node/storage/state/writer_process.py": "a process of its own",
    "ranges/state/requests.py": "what messages derive from",
    "ranges/placement/protocol/requests.py": "what messages derive from",
    "ranges/state/split_finder.py": "what messages derive from",
    "txn/protocol/errors.py": "exceptions of several kinds at once",
}


def _compile_requested(settings: dict[str, Any] | None) -> bool:
    return (settings or {}).get("compile") == "yes"


def compiled_modules() -> list[str]:
    """What is compiled, as paths from here."""
    paths = [path for package in COMPILED_PACKAGES for path in sorted(Path(package).rglob("*.py"))]
    # The paths lead through the links in `argosy`, because mypyc derives the module names from them.
    return [f"argosy/{path.as_posix()}" for path in paths if _is_compiled(path)]


def _is_compiled(path: Path) -> bool:
    if path.name == "__init__.py" or path.as_posix() in INTERPRETED:
        return False
    return MESSAGE_CLASS_MARKER not in path.read_text("utf-8")


def get_requires_for_build_wheel(config_settings: dict[str, Any] | None = None) -> list[str]:
    """To compile takes mypy, and for its types whatever Argosy needs to run."""
    requirements = list(build_meta.get_requires_for_build_wheel(config_settings))
    if _compile_requested(config_settings):
        project = tomllib.loads(Path("pyproject.toml").read_text("utf-8"))["project"]
        requirements += project["dependencies"] + project["optional-dependencies"]["compile"]
    return requirements


def build_wheel(
    wheel_directory: str, config_settings: dict[str, Any] | None = None, metadata_directory: str | None = None
) -> str:
    """The name of the wheel."""
    if _compile_requested(config_settings):
        from mypyc.build import mypycify

        compiled = mypycify([*MYPYC_OPTIONS, *compiled_modules()], opt_level="2", debug_level="0", multi_file=True)
        shared_library = max(compiled, key=lambda each: len(each.sources))  # the others only name its modules
        shared_library.extra_compile_args = [*shared_library.extra_compile_args, LTO_FLAG]
        shared_library.extra_link_args = [*shared_library.extra_link_args, LTO_FLAG]
        setuptools.setup = partial(setuptools.setup, ext_modules=compiled)
    name: str = build_meta.build_wheel(wheel_directory, config_settings, metadata_directory)
    return name
