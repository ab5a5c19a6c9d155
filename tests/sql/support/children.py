"""The environment in which child processes patch the product as they start."""

import os
from pathlib import Path


def patched_environment(**variables: str) -> dict[str, str]:
    """Return an environment with variables for the folder `patched_site`. Several can be combined with `|`."""
    folder = Path(__file__).parent
    path = os.pathsep.join(map(str, (folder / "patched_site", folder.parents[2])))
    return os.environ | {"PYTHONPATH": path} | variables
