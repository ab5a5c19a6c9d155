"""No thread imports under a driver's lock, and no other release is loaded. Each program runs in a new process."""

import re

import pytest

import argosy
from argosy import dbapi
from tests.argosy.import_support import ROOT, run_python

# The hook prints each import that begins while its thread runs the loop.
PROLOGUE = """
import os, sys, threading, time, traceback

class Hook:
    def find_spec(self, name, *_):
        stack = [frame.f_code.co_qualname for frame, _ in traceback.walk_stack(sys._getframe())]
        if {{"BlockingDriver._combine", "BlockingDriver._run_daemon", "BlockingDriver.try_read"}}.intersection(stack):
            print(name, "is imported under the lock", *stack, file=sys.stderr)

import argosy.node.base.imports
sys.meta_path.insert(0, Hook())
path = {path!r}
db = argosy.open(path)
db.put("key", "value")
os.chdir("/")
"""
SQL = "from argosy import dbapi; sql = dbapi.connect(db, autocommit=True).execute; "
FIRST_USES = {
    "transaction": "db.run(lambda tx: (tx.get('a', for_update=True), tx.add('n', 1))); db.delete_range('a')",
    "count": "db.count(); db.add('n', 1); list(db.scan())",
    "background": "db.split('m'); db.batch([('a', ''), ('z', '')]); db.put('a', '', ttl=1); watch = db.watch('a')\n"
    "while db.get('a') is not None: next(watch)",
    "mapping": "db.mapping('m')[1] = {'a': 2}; list(db.mapping('m').items())",
    "recipes": "db.queue('q').put('x')\nwith db.lock('l'), db.snapshot() as snapshot: snapshot.get('a')",
    "cluster": "db.status(); db.nodes(); db.ranges()",
    "placement": "db.set_placement(database='argosy', replicas=1); db.set_placement(mapping='m', replicas=1)",
    "trace": "with db.trace(keys=True) as trace: db.get('a')\nstr(trace)",
    "backup": "db.backup(path + '-backup'); argosy.open(':memory:').restore(path + '-backup')",
    "client": "import subprocess; subprocess.run([sys.executable, '-m', 'argosy', 'status', '--data', path])",
    "table-watch": "db.watch_table('notes').close()",
    "sql": SQL + "sql('CREATE TABLE t (a INT PRIMARY KEY, b TEXT)'); sql('CREATE INDEX i ON t (b)'); sql('ANALYZE'); "
    "sql('SELECT version(), count(*), rank() OVER () FROM t JOIN t u USING (b)')",
    "zones-and-encodings": "import zoneinfo; zoneinfo.reset_tzpath([]); from argosy import dbapi\n"
    "sql = dbapi.connect(db, dialect='postgres').execute; sql(\"SET TimeZone = 'america/new_york'\")\n"
    "sql(\"SELECT convert_to('a', 'WIN1252'), count(*) FROM pg_timezone_names\").fetchall()",
    "shell": "from argosy.cli import main; db.close()\n"
    "main(['sql', path, '--dialect', 'postgres', '-c', '\\\\c postgres', '-c', 'SELECT 1'], standalone_mode=False)",
    "stored-postgres": SQL + "sql(\"INSERT INTO notes VALUES (1, 'Running')\"); sql('SELECT * FROM found').fetchall()",
}
POSTGRES_SCHEMA = (
    "CREATE TABLE notes (id int PRIMARY KEY, body text CHECK (body ~ '^[A-Z]'))",
    "CREATE VIEW found AS SELECT now() AT TIME ZONE 'Asia/Tokyo', to_tsvector('english', body) FROM notes",
    "CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NEW; END $$",
    "CREATE TRIGGER keep BEFORE INSERT ON notes FOR EACH ROW EXECUTE FUNCTION keep()",
)


@pytest.fixture
def run(tmp_path):
    def run_program(code):
        result = run_python("-c", PROLOGUE.format(path=str(tmp_path / "data")) + code, path=str(tmp_path))
        assert not result.stderr, result.stderr
        return result.stdout.split()

    (tmp_path / "argosy").symlink_to(ROOT / "argosy")
    return run_program


def test_node_loads_every_request(run):
    code = """
from argosy.node.base.codec import message_tags
from argosy.node.protocol.tags import Tag
print(*[name for name, tag in vars(Tag).items() if name.isupper() and tag not in message_tags()])"""
    recovery_files = "RECOVERY_REPLICA_INFO RECOVERY_CATALOG_INFO RECOVERY_NODE_INFO GROUP_DECISION RECOVERY_PLAN"
    assert run(code) == ["LOG_REWRITE", "DATA_DIR_CHANGE", *recovery_files.split()]


@pytest.mark.sampled(every=4)
@pytest.mark.parametrize("feature", FIRST_USES)
def test_first_use_imports_nothing_under_the_lock(run, tmp_path, feature):
    connection = dbapi.connect(tmp_path / "data", dialect="postgres", autocommit=True)
    for each in POSTGRES_SCHEMA:
        connection.execute(each)
    connection.close()
    assert run(f"{FIRST_USES[feature]}\nprint('done')")[-1] == "done"


@pytest.mark.long
def test_database_answers_although_the_import_lock_has_leaked(run):
    code = """
import _imp, faulthandler
faulthandler.dump_traceback_later(50, exit=True)
watch = db.watch("brief")
db.put("brief", "", ttl=1)
_imp.acquire_lock()
while "brief" in db:
    next(watch)
db.close()
print("closed")"""
    assert run(code) == ["closed"]


def test_open_loads_no_feature(run):
    unneeded = r"argosy\.(sql|backup|api\.(mapping|coordination)|txn\.tracing)|^(ssl|trio)$"
    assert [each for each in run("db.close(); print(*sys.modules)") if re.search(unneeded, each)] == []


def test_first_use_after_a_replacement_says_so_and_the_database_goes_on(run, tmp_path):
    code = """
os.unlink(argosy.__path__[0])
try:
    db.mapping("mapping")
except ImportError as error:
    print(str(error).endswith("restart this program"))
db.put("late", "")
os._exit(sys.stdout.flush() or 0)"""
    assert run(code) == ["True"]
    with argosy.open(tmp_path / "data") as db:
        assert list(db.scan()) == [(b"key", b"value"), (b"late", b"")]


@pytest.mark.long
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
db.lock("lock"), db.mapping("mapping"), db.watch("brief").close(), db.batch([])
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


@pytest.mark.long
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


@pytest.mark.long
def test_node_is_loaded_although_all_imports_are_lazy(tmp_path):
    code = """
import os, sys, argosy
db = argosy.open(sys.argv[1])
db.add("n", 0)
argosy.node.base.imports.is_package_replaced = lambda: True
db.run(lambda tx: tx.put("b", "1"))
print(db.add("n", 1), sys.get_lazy_imports(), flush=True)
os._exit(0)"""
    for count in 1, 2:
        assert run_python("-X", "lazy_imports=all", "-c", code, str(tmp_path)).stdout == f"{count} all\n"


@pytest.mark.long
def test_finalizer_at_exit_can_name_the_exceptions(run):
    code = """
from argosy import dbapi

class Owner:
    def __del__(self):
        errors = argosy.NodeError, argosy.Aborted, dbapi.DataError
        os.write(1, " ".join(each.__name__ for each in errors).encode())

owner = Owner()"""
    assert run(code) == ["NodeError", "Aborted", "DataError"]


@pytest.mark.long
def test_client_that_turns_to_sql_survives_an_upgrade(tmp_path):
    code = """
import sys, argosy
node = argosy.open(sys.argv[1], listen="127.0.0.1:0")
address = node.nodes()[0].address
client = argosy.connect(address)
def set_replaced(is_replaced):
    argosy.node.base.imports._LOADED_INSTALLATION += 1 if is_replaced else -1
set_replaced(True)
argosy.connect(address).close()
set_replaced(False)
from argosy import dbapi
connection = dbapi.connect(client)
connection.execute("SELECT 1")
set_replaced(True)
connection.execute("CREATE TABLE t (a INT PRIMARY KEY)")
print(connection.execute("SELECT count(*) FROM t").fetchall())"""
    result = run_python("-c", code, str(tmp_path))
    assert (result.stdout, result.stderr) == ("[(0,)]\n", ""), result.stderr
