"""An embedded node loads what a short run has left out. Each program runs in a new process."""

import pytest

from tests.argosy.import_support import ROOT, run_python

PROLOGUE = """
import os, subprocess, sys, threading, time, argosy.runtime.wiring
argosy.runtime.wiring.SHORT_RUN_SECONDS = {seconds}
path = {path!r}
db = argosy.open(path)
db.put("key", "value")
os.chdir("/")
"""


@pytest.fixture
def run(tmp_path):
    def run_program(code, seconds=3600):
        result = run_python("-c", PROLOGUE.format(path=str(tmp_path / "data"), seconds=seconds) + code, path=str(ROOT))
        assert result.stderr == ""
        return result.stdout.split()

    return run_program


def test_first_request_for_a_service_starts_the_controller(run):
    code = "print('argosy.runtime.services' in sys.modules); db.split('m'); print(len(db.ranges()))"
    assert run(code) == ["False", "2"]


def test_longer_run_loads_every_request_by_itself(run):
    code = """
from argosy.node.base.codec import message_tags
from argosy.node.protocol.tags import Tag
while not db.runner.loop._store.is_serving:
    time.sleep(0.01)
print(*[name for name, tag in vars(Tag).items() if name.isupper() and tag not in message_tags()])"""
    recovery_files = "RECOVERY_REPLICA_INFO RECOVERY_CATALOG_INFO RECOVERY_NODE_INFO GROUP_DECISION RECOVERY_PLAN"
    assert run(code, seconds=0.01) == ["LOG_REWRITE", "DATA_DIR_CHANGE", *recovery_files.split()]


def test_log_with_commands_that_are_not_loaded_is_replayed(run):
    run("db.add('count', 7); os._exit(0)")
    assert run("print(db.get('count'))") == ["b'7'"]


def test_another_process_is_served_during_a_short_run(run):
    code = "subprocess.run([sys.executable, '-m', 'argosy', 'get', '--data', path, 'key'], check=True)"
    assert run(code) == ["value"]


def test_node_survives_imports_that_find_no_free_descriptor(run):
    run("db.put('brief', '', ttl=3600)")
    code = """
import contextlib, logging, resource
logging.disable()
(table,) = db.runner.loop._store.hooks.housekeeping.leases._tables
((lease_id, entry),) = table.entries.items()
del sys.modules["argosy.txn.requests.versioned"]
limits = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (3, limits[1]))
with contextlib.suppress(argosy.ArgosyError):
    db.get_versioned("key")
sys.modules["argosy.txn.requests.versioned"] = argosy.txn.requests.versioned
entry.deadline = 0.0
table.schedule(lease_id, entry, 0.0)
while "brief" in db:
    time.sleep(0.01)
print(db.get("key"))
resource.setrlimit(resource.RLIMIT_NOFILE, limits)"""
    assert run(code) == ["b'value'"]


def test_node_survives_a_pass_of_collection_whose_code_is_missing(run):
    code = """
db.close()
sys.modules["argosy.txn.gc.worker"] = None
argosy.runtime.local_node.wall_time = lambda: time.time() + 86400
with argosy.open(path) as db:
    db.runner.run(db.runner.loop._store.hooks.housekeeping.finish())
    print(db.get("key"))"""
    assert run(code) == ["b'value'"]


def test_fork_waits_for_an_import_in_another_thread(run, tmp_path):
    (tmp_path / "slow.py").write_text(
        "import __main__ as main\nmain.began.set()\nmain.forks.wait()\nis_complete = True"
    )
    code = f"""
import warnings
from argosy.node.base.imports import import_tree
warnings.simplefilter("ignore", DeprecationWarning)
sys.path.append({str(tmp_path)!r})
began, forks = threading.Event(), threading.Event()
os.register_at_fork(before=forks.set)
threading.Thread(target=import_tree, args=["slow"]).start()
began.wait()
if not os.fork():
    os._exit(not hasattr(sys.modules["slow"], "is_complete"))
print(os.wait()[1])"""
    assert run(code) == ["0"]
