"""The lookup of `argosy.__version__`, whose only source is `pyproject.toml`."""

import tomllib
from contextlib import suppress
from importlib import metadata
from pathlib import Path

UNKNOWN_VERSION = "0+unknown"  # for a copy of the package that has neither metadata nor its project file


def find_version() -> str:
    """Return the version of the running code.

    A clone's project file comes first, because the installed metadata may be missing or describe another copy.
    """
    with suppress(OSError, ValueError, KeyError):
        project = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text("utf-8"))["project"]
        if project["name"] == "argosy":
            return str(project["version"])
    try:
        return metadata.version("argosy")
    except metadata.PackageNotFoundError:
        return UNKNOWN_VERSION


__version__ = find_version()
