"""Checks the README's trace and its SQL command against the product."""

import re
import shlex
import subprocess
import sys

import argosy.testing
from tests.docs.examples_support import PAGES, PYTHON_BLOCK

README = PAGES["README.md"]
REQUEST = re.compile(r"^( *[a-z ]+?) +(data|control) +\d", re.MULTILINE)


def test_the_transfer_sends_the_requests_of_the_trace():
    namespace = {}
    exec(PYTHON_BLOCK.search(README)[1].partition("\nwith ")[0], namespace)
    with argosy.testing.cluster(nodes=3, seed=2) as cluster:
        db = cluster.database
        cluster.split("bob")
        cluster.run_for(5)
        db["alice"] = "100"
        db["bob"] = "20"
        db.run(namespace["transfer"], "alice", "bob", 0)  # The first transfer also has to find its routes.
        cluster.run_for(1)
        with db.trace() as trace:
            db.run(namespace["transfer"], "alice", "bob", 30)
    assert REQUEST.findall(str(trace)) == REQUEST.findall(README) != [], f"the trace is now:\n{trace}"


def test_the_sql_command_prints_its_row(tmp_path):
    words = shlex.split(re.search(r"^argosy sql .*", README, re.MULTILINE)[0])
    assert "fig" in subprocess.check_output([sys.executable, "-m", *words], cwd=tmp_path, text=True, timeout=120)
