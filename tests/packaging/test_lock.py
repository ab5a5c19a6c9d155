"""The locked versions satisfy pyproject.toml."""

import tomllib
from itertools import chain
from pathlib import Path

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).resolve().parents[2]


def test_every_dependency_is_locked_at_an_allowed_version():
    lines = (ROOT / ".ci/constraints.txt").read_text().splitlines()
    locked = [line.split()[0].split("==") for line in lines if not line.startswith("#")]
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    for wanted in map(Requirement, chain(project["dependencies"], *project["optional-dependencies"].values())):
        versions = [version for name, version in locked if name == canonicalize_name(wanted.name)]
        assert versions or wanted.name == "argosy", f"{wanted} is not locked; run `make lock`"
        assert all(each in wanted.specifier for each in versions), f"{wanted} is locked at {versions}; run `make lock`"
