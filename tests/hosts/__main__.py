"""Installs the hosts, runs the checks in each, and compares their SQL results with those of an ordinary program."""

import argparse
import os
import re
import socket
import subprocess
import sys
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import cached_property
from http.client import HTTPConnection
from pathlib import Path

import argosy
from argosy import dbapi
from tests.apps.environments import Environment

ROOT = Path(__file__).parents[2]
SCRIPTS = ROOT / "tests/sql/logictest/scripts"
SECONDS_MAX = 1200
HOSTS = ("settings", "optimized", "gevent", "gevent-late", "gunicorn", "uwsgi", "frozen", "lowest")
HOSTS += ("other-unix", "gevent-other-unix")
FLAGS = {"settings": ("-W", "error", "-bb", "-X", "utf8=0"), "optimized": ("-OO",)}
USERS = 90
FORK_HOOKS = "--py-call-uwsgi-fork-hooks"
APPLICATION = """
db = argosy.open("bank", shared=True)

def application(environ, start_response):
    db.run(transfer, "alice", "bob", 1)
    start_response("200 OK", [])
    return [db["bob"]]
"""


def requirements():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    listed = project["dependencies"] + project["optional-dependencies"]["sql"]
    listed += project["optional-dependencies"]["postgres"]
    return [each.replace(" ", "") for each in listed if not each.startswith("argosy")]


def readme_example():
    return re.search(r"```python\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)[1]


def variables(host=""):
    path = f"{ROOT}:{ROOT}/tests/hosts/other_unix" if host.endswith("other-unix") else str(ROOT)
    return os.environ | {"PYTHONPATH": path, "LC_ALL": "C"}


def output_of(*command, host=""):
    with tempfile.TemporaryDirectory() as folder:
        return subprocess.check_output(command, cwd=folder, env=variables(host), text=True, timeout=SECONDS_MAX)


def answers(listener, count):
    """Request the paths /0, /1 and so on from several threads, and return the bodies in that order."""

    def request(number):
        with closing(HTTPConnection(*listener.getsockname(), timeout=120)) as connection:
            connection.request("GET", f"/{number}")
            return connection.getresponse().read().decode()

    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(request, range(count)))


class Hosts:
    def __init__(self, directory):
        self._directory = directory

    def _python(self, name, *packages):
        environment = Environment(name, packages)
        if not environment.is_installed(self._directory):
            environment.install(self._directory)
        return environment.interpreter(self._directory)

    @cached_property
    def _servers(self):
        return self._python("servers", "gevent", "gunicorn", "pyinstaller", f"--editable={ROOT}[postgres]")

    @cached_property
    def _lowest(self):
        pinned = [re.sub(r">=([^,;]+)[^;]*", r"==\1", each) for each in requirements()]
        return self._python("lowest", *pinned)

    @cached_property
    def _expected(self):
        return output_of(sys.executable, "-m", "tests.hosts.program", "plain", SCRIPTS).splitlines()

    def check(self, host):
        """Check one of HOSTS, or else the Python with that path."""
        if host == "gunicorn":
            self._check_gunicorn()
            self._check_gunicorn("--preload")
            return
        if host == "uwsgi":
            self._check_uwsgi()
            self._check_uwsgi(FORK_HOOKS)
            self._check_uwsgi("--threads=4", "--env=FORK_BY_PID=1", FORK_HOOKS)
            self._check_uwsgi("--threads=4", FORK_HOOKS)
            return
        if host == "frozen":
            command = [self._freeze()]
        else:
            python = self._servers if "gevent" in host else self._lowest if host == "lowest" else sys.executable
            command = [python if host in HOSTS else host, *FLAGS.get(host, ()), "-m", "tests.hosts.program"]
        output = output_of(*command, host, SCRIPTS, host=host)
        for actual, expected in zip(output.splitlines(), self._expected, strict=True):
            assert actual == expected, f"got {actual}, expected {expected}"

    def _freeze(self):
        python = self._servers
        script = self._directory / "frozen.py"
        script.write_text(
            f"{readme_example()}\nimport sys, tests.hosts.program as checks\nchecks.main(*sys.argv[1:])\n"
        )
        output_of(python, "-m", "PyInstaller", "-y", "--log-level=WARN", "--distpath", self._directory, script)
        return self._directory / "frozen/frozen"

    def _check_gunicorn(self, *options):
        with tempfile.TemporaryDirectory() as folder, socket.create_server(("127.0.0.1", 0)) as listener:
            Path(folder, "app.py").write_text(readme_example() + APPLICATION)
            workers = "2" if options else "1"  # The example itself does not share its directory.
            command = [self._servers, "-m", "gunicorn", "-k", "gevent", "-w", workers, "--log-level=warning", *options]
            command += ["--timeout=120", "--bind", f"fd://{listener.fileno()}", "app"]
            with subprocess.Popen(command, cwd=folder, env=variables(), pass_fds=[listener.fileno()]) as server:
                try:
                    balance = max(map(int, answers(listener, 40)))
                finally:
                    server.terminate()
        assert (balance, server.returncode) == (90, 0), f"bob has {balance}, and the status is {server.returncode}"

    def _check_uwsgi(self, *options):
        home = Path(self._python("uwsgi", "pyuwsgi", *requirements())).parents[1]  # It needs no shared libpython.
        command = [home / "bin/pyuwsgi", "--module=tests.hosts.uwsgi_app", "--need-app", "--master"]
        command += ["--processes=3", "--die-on-term", "--disable-logging", "--logto", home / "log", *options]
        settings = variables() | {"USERS": str(USERS)}
        (home / "log").unlink(missing_ok=True)
        with tempfile.TemporaryDirectory() as folder, socket.create_server(("127.0.0.1", 0)) as listener:
            command.append(f"--http-socket=fd://{listener.fileno()}")
            with subprocess.Popen(command, cwd=folder, env=settings, pass_fds=[listener.fileno()]) as server:
                try:
                    if FORK_HOOKS not in options:
                        assert server.wait(120) and FORK_HOOKS in (home / "log").read_text(), "expected a refusal"
                        return
                    for number, answer in enumerate(answers(listener, USERS)):
                        assert answer == f"name {number}, order {number}, refused", f"/{number} gave {answer!r}"
                finally:
                    server.terminate()
            with argosy.open(Path(folder, "shared")) as db, closing(dbapi.connect(db)) as connection:
                stored = db.count(prefix="order/"), *connection.execute("SELECT count(*) FROM orders").fetchone()
        assert stored == (USERS, USERS), f"{stored} of {USERS} keys and rows are stored"
        assert server.returncode == 0, f"the status is {server.returncode}; see {home / 'log'}"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--directory", type=Path, required=True, help="install the hosts here")
    parser.add_argument("--only", default=",".join(HOSTS), help="check these hosts, or the Pythons with these paths")
    options = parser.parse_args()
    hosts = Hosts(options.directory.absolute())
    failed = []
    for host in options.only.split(","):
        print(f"{host}: ", end="", flush=True)
        try:
            hosts.check(host)
            print("ok")
        except (AssertionError, OSError, ValueError, subprocess.SubprocessError) as error:
            print(f"FAILED: {error}")
            failed.append(host)
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main())
