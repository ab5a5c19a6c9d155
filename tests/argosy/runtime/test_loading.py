"""A node loads its code soon after the open, and no other release follows. Each program runs in a new process."""

import re

import pytest

import argosy
from tests.argosy.import_support import ROOT, run_python

# Beside the extras, this names what only another kind of open needs.
LOADED_LATER = re.compile(
    r"argosy\.(sql\.|backup\.|txn\.tracing\.|api.coordination.table_watch|node.transport.tls|node.base.version|loading"
    r"|dbapi.aio|runtime\.(aio|async_entry|handles.memory|join|legacy|offline|shared))"
)
# `finish_short_run` lets the node's five seconds pass, and waits until it has loaded its code.
PROLOGUE = """
import os, sys, threading, time, argosy
from argosy.runtime import preload
may_load, has_loaded, load_later = threading.Event(), threading.Event(), preload.load_node_later

def load_on_demand(loop):
    steps = load_later(loop)
    pause = next(steps)
    while not may_load.is_set():
        yield preload.Sleep(0.01)
    while (step := next(steps)) != pause:
        yield step
    has_loaded.set()

def finish_short_run():
    may_load.set()
    has_loaded.wait()

preload.load_node_later = load_on_demand
path = {path!r}
db = argosy.open(path)
db.put("key", "value")
os.chdir("/")
"""


@pytest.fixture
def run(tmp_path):
    def run_program(code):
        result = run_python("-c", PROLOGUE.format(path=str(tmp_path / "data")) + code, path=str(tmp_path))
        assert result.stderr == ""
        return result.stdout.split()

    (tmp_path / "argosy").symlink_to(ROOT / "argosy")
    return run_program


def test_node_loads_every_request(run):
    code = """
finish_short_run()
from argosy.node.base.codec import message_tags
from argosy.node.protocol.tags import Tag
print(*[name for name, tag in vars(Tag).items() if name.isupper() and tag not in message_tags()])"""
    recovery_files = "RECOVERY_REPLICA_INFO RECOVERY_CATALOG_INFO RECOVERY_NODE_INFO GROUP_DECISION RECOVERY_PLAN"
    assert run(code) == ["LOG_REWRITE", "DATA_DIR_CHANGE", *recovery_files.split()]


@pytest.mark.parametrize("statement", ["pass", "import argosy.dbapi"])
def test_only_extras_stay_unloaded(run, statement):
    code = f"""
{statement}
finish_short_run()
import pathlib, re
for each in [module for name, module in sys.modules.items() if name.partition(".")[0] == "argosy"]:
    source = pathlib.Path(each.__file__).read_text("utf-8") if each.__file__.endswith(".py") else ""
    for module, name in re.findall(r"(?:  |lazy )from (argosy\\S+) import [(\\s]*(\\w*)", source):
        if module not in sys.modules or name not in dir(sys.modules[module]):
            print(f"{{module}}.{{name}}")
print(*{{"pgparse", "regex", "ssl", "trio"}} & sys.modules.keys())"""
    missing = run(code)
    assert [each for each in missing if not LOADED_LATER.match(each)] == []
    assert statement == "pass" or not any(
        each.startswith(("argosy.sql.statements", "argosy.sql.optim")) for each in missing
    )


def test_short_run_loads_neither_the_scheduler_nor_the_network_nor_recovery_nor_etcd(run):
    unneeded = r"scheduler.policy|transport.(connection|handshake)|placement.recovery|etcd|txn.recipes|api.mapping"
    assert [each for each in run("db.close(); print(*sys.modules)") if re.search(unneeded, each)] == []


def test_short_run_whose_files_are_replaced_says_so_and_loses_nothing(run, tmp_path):
    code = """
import logging
logging.disable()
os.unlink(argosy.__path__[0])
for call in lambda: db.count(), lambda: (finish_short_run(), db.put("late", "")):
    try:
        call()
    except (ImportError, argosy.ArgosyError) as error:
        print(str(error).endswith("restart this program"))
os._exit(sys.stdout.flush() or 0)"""
    assert run(code) == ["True", "True"]
    with argosy.open(tmp_path / "data") as db:
        assert list(db.scan()) == [(b"key", b"value")]


def test_module_that_a_patch_has_dropped_is_not_loaded_twice(run):
    code = """
from unittest import mock
with mock.patch.dict(sys.modules):
    from argosy.txn.recipes.queue import QueueItem
import argosy.txn.recipes.queue as again
print(again.QueueItem is QueueItem, again.__spec__.origin == again.__file__, db.queue("q").put("x") is not None)"""
    assert run(code) == ["True", "True", "True"]


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("change", ["pass", "os.makedirs(os.path.dirname(marker)); open(marker, 'w').close()"])
def test_program_survives_a_removal_or_an_upgrade(run, change):
    code = f"""
import logging
logging.basicConfig(stream=sys.stdout)
finish_short_run()
marker = argosy.node.base.imports.__file__
os.unlink(argosy.__path__[0])
{change}
with db.lock("lock"), db.watch("brief") as watch:
    db.put("brief", "", ttl=60)
    next(watch)
db.mapping("mapping")[1] = 2
db.batch((str(number), bytes(100_000)) for number in range(200))
try:
    db.backup(path + "-backup")
except ImportError as error:
    print(error)"""
    expected = r"no writer process: .* restart this program cannot load argosy.backup: .* restart this program$"
    assert re.search(expected, " ".join(run(code)))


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


def test_decoder_loads_the_class_of_a_tag_unless_the_package_was_replaced():
    code = """
from argosy.node.base import codec, errors, imports
from argosy.node.protocol.tags import Tag
print(codec.decode(codec.encode((Tag.TRANSFER_LEADER, 3))))
imports.is_package_replaced = lambda: True
try:
    codec.decode(codec.encode((Tag.PUT,)))
except errors.Malformed as error:
    print(error)"""
    assert re.fullmatch(r"TransferLeader\(.*\ncannot load .* restart this program\n", run_python("-c", code).stdout)


def test_node_is_loaded_although_all_imports_are_lazy(tmp_path):
    code = """
import os, sys, argosy
db = argosy.open(sys.argv[1])
argosy.runtime.preload.load_node()
argosy.node.base.imports.is_package_replaced = lambda: True
db.run(lambda tx: tx.put("b", "1"))
print(db.add("n", 1), sys.get_lazy_imports(), flush=True)
os._exit(0)"""
    for count in 1, 2:
        assert run_python("-X", "lazy_imports=all", "-c", code, str(tmp_path)).stdout == f"{count} all\n"


def test_close_that_interrupts_an_import_does_not_wait_for_the_nodes_import(run):
    code = """
import faulthandler, signal
faulthandler.dump_traceback_later(20, exit=True)
signal.signal(signal.SIGTERM, lambda *_: db.close())

class Finder:
    def find_spec(self, name, *_):
        if name == "wave":
            may_load.set()
            has_loaded.wait(0.5)  # Meanwhile the node begins to wait for the import lock, which this thread holds.
            signal.raise_signal(signal.SIGTERM)

sys.meta_path.insert(0, Finder())
import wave
print("imported")"""
    assert run(code) == ["imported"]


def test_finalizer_at_exit_can_name_the_exceptions(run):
    code = """
from argosy import dbapi

class Owner:
    def __del__(self):
        errors = argosy.NodeError, argosy.Aborted, dbapi.DataError
        os.write(1, " ".join(each.__name__ for each in errors).encode())

owner = Owner()"""
    assert run(code) == ["NodeError", "Aborted", "DataError"]


def test_client_that_turns_to_sql_survives_an_upgrade(tmp_path):
    code = """
import sys, argosy
node = argosy.open(sys.argv[1], listen="127.0.0.1:0")
address = node.nodes()[0].address
client = argosy.connect(address)
from argosy import dbapi
def set_replaced(is_replaced):
    argosy.node.base.imports._LOADED_INSTALLATION += 1 if is_replaced else -1
set_replaced(True)
argosy.connect(address).close()
set_replaced(False)
connection = dbapi.connect(client)
set_replaced(True)
connection.execute("CREATE TABLE t (a INT PRIMARY KEY)")
print(connection.execute("SELECT count(*) FROM t").fetchall())"""
    result = run_python("-c", code, str(tmp_path))
    assert (result.stdout, result.stderr) == ("[(0,)]\n", "")
