"""The environment in which child processes patch the product as they start."""

import os
from pathlib import Path


def patched_environment(**variables: str) -> dict[str, str]:
    """Return an environment with variables for patched_site/sitecustomize.py. Several can be combined with `|`."""
    folder = Path(__file__).parent
    path = os.pathsep.join(map(str, (folder / "patched_site", folder.parents[2])))
    return os.environ | {"PYTHONPATH": path} | variables
