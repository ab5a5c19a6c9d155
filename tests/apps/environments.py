"""The folders in which the applications are installed. Each has its own, because their dependencies conflict."""

import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

INSTALL_SECONDS_MAX = 1800.0
NO_TELEMETRY = {
    "DAGSTER_DISABLE_TELEMETRY": "1",
    "MLFLOW_DISABLE_TELEMETRY": "true",
    "DO_NOT_TRACK": "1",
    "DBT_SEND_ANONYMOUS_USAGE_STATS": "false",
    "SCARF_ANALYTICS": "false",
}


@dataclass(frozen=True)
class Environment:
    """A folder with packages from PyPI, npm or conda-forge, according to its `installer`."""

    name: str
    packages: tuple[str, ...]
    installer: Literal["pip", "npm", "micromamba"] = "pip"
    python: str = sys.executable  # the interpreter that pip installs for

    def is_installed(self, root: Path) -> bool:
        record = self._record(root)
        return record.exists() and tuple(record.read_text().split()) == self.packages

    def install(self, root: Path) -> None:
        """Install the packages anew. Raises CalledProcessError or TimeoutExpired."""
        folder = root / self.name
        shutil.rmtree(folder, ignore_errors=True)
        root.mkdir(parents=True, exist_ok=True)
        if self.installer == "micromamba":
            command = ["micromamba", "create", "--yes", "--quiet", "--prefix", folder, "--channel=conda-forge"]
        elif self.installer == "npm":
            folder.mkdir()
            command = ["npm", "install", "--prefix", folder, "--loglevel=error", "--no-audit", "--no-fund"]
        else:
            subprocess.run([self.python, "-m", "venv", folder], check=True)
            command = [self.interpreter(root), "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
            command.append("--no-compile")  # The checks import only a small part of the modules.
        subprocess.run([*command, *self.packages], env=self.variables(root), check=True, timeout=INSTALL_SECONDS_MAX)
        self._record(root).write_text("\n".join(self.packages))

    def interpreter(self, root: Path) -> str:
        return "node" if self.installer == "npm" else str(root / self.name / "bin" / "python")

    def variables(self, root: Path) -> dict[str, str]:
        """Return the environment variables under which a check finds the packages and their programs."""
        folder = root / self.name
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "PG"))}
        paths = {"PATH": f"{folder / 'bin'}{os.pathsep}{os.environ['PATH']}", "NODE_PATH": str(folder / "node_modules")}
        return inherited | NO_TELEMETRY | paths

    def _record(self, root: Path) -> Path:
        return root / self.name / "installed.txt"
