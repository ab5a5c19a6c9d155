"""Tests of `import argosy`: name clashes, lazy imports and unsupported environments."""

import os
import zipfile

import pytest

from tests.argosy.import_support import ROOT, run_python


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("file_name", ["{}.py", "{}/__init__.py"])
@pytest.mark.long
def test_user_modules_do_not_shadow_argosy_packages(tmp_path, file_name):
    for name in ("node", "ranges", "txn", "bench", "sql_lite_frontend"):
        path = tmp_path / file_name.format(name)
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"raise SystemExit('imported the user module {name}')")
    code = f"""import argosy.dbapi
connection = argosy.dbapi.connect({str(tmp_path / "data")!r})
print(connection.execute("SELECT 1 + 1").fetchall())
connection.close()"""
    result = run_python("-c", code, path=f"{tmp_path}{os.pathsep}{ROOT}")
    assert (result.stdout, result.stderr) == ("[(2,)]\n", "")


@pytest.mark.parametrize("folder", ["node", "ranges", "txn", "bench", "sql_lite_frontend"])
def test_a_root_folder_is_not_imported_by_its_own_name(folder):
    code = compile((ROOT / folder / "__init__.py").read_text(), folder, "exec")
    with pytest.raises(ImportError, match=rf"import `argosy\.\w+`, not `{folder}`"):
        exec(code, {"__name__": folder})


def test_helper_processes_do_not_import_the_client_api():
    code = (
        "import argosy.node.storage.state.writer_process, sys; "
        "print([name for name in sys.modules if name.startswith(('argosy.txn', 'argosy.node.protocol', 'logging'))])"
    )
    assert run_python("-c", code, path=str(ROOT)).stdout == "[]\n"


def test_public_names_are_listed_before_they_are_loaded():
    code = "import argosy; print(set(argosy.__all__) <= set(dir(argosy)), hasattr(argosy, 'absent'))"
    assert run_python("-c", code, path=str(ROOT)).stdout == "True False\n"


@pytest.mark.long
def test_working_directory_does_not_shadow_the_bench(tmp_path):
    for name in ("bench.py", "node.py"):
        (tmp_path / name).write_text("print('user module')")
    code = f"import os; os.chdir({str(tmp_path)!r}); from argosy.cli import main; main(['bench', '--help'])"
    assert run_python("-P", "-c", code, path=str(ROOT)).stdout.startswith("Usage: argosy bench ")


@pytest.mark.parametrize("flag", ["-O", "-OO"])
def test_only_argosy_keeps_its_assertions_under_python_o(tmp_path, flag):
    (tmp_path / "program.py").write_text("assert False")
    code = "import program; from argosy.node.storage.state.export_client import *; ExportClient('').fileno()"
    result = run_python(flag, "-c", code, path=f"{tmp_path}{os.pathsep}{ROOT}")
    assert result.stderr.splitlines()[-1] == "AssertionError: no job was submitted"


def test_optimized_copy_without_source_files_is_refused(tmp_path):
    with zipfile.ZipFile(tmp_path / "program.zip", "w") as archive:
        for name in ("argosy/__init__.py", "argosy/loading.py"):
            archive.write(ROOT / name, name)
    result = run_python("-O", "-P", "-c", "import argosy", path=str(tmp_path / "program.zip"))
    assert "removed the checks that guard stored data" in result.stderr.splitlines()[-1]


@pytest.mark.long
def test_pytest_rewrites_the_tests_of_a_program_but_not_argosy(tmp_path):
    (tmp_path / "conftest.py").write_text("import pytest; pytest.register_assert_rewrite('argosy.node')")
    (tmp_path / "test_program.py").write_text(
        "from argosy.node.base import errors\n"
        "def test(): assert '@pytest_ar' in globals() and '@pytest_ar' not in vars(errors)"
    )
    options = "--disable-plugin-autoload", "-p", "argosy.plugin"
    result = run_python("-m", "pytest", *options, str(tmp_path), path=str(ROOT))
    assert result.returncode == 0, result.stdout


def test_import_does_not_load_heavy_dependencies():
    code = (
        "import argosy, sys; argosy.open; "
        "print([name for name in ('trio', 'rich', 'lmdb', 'click') if name in sys.modules])"
    )
    assert run_python("-c", code, path=str(ROOT)).stdout == "[]\n"


@pytest.mark.long
def test_node_and_dbapi_do_not_import_the_libraries_of_gateways(tmp_path):
    libraries = ("google.protobuf", "h11", "hpack", "hypercorn", "prometheus_client")
    code = f"""import argosy.cli.start, argosy.cli.dev, sys
print('sqlglot' in sys.modules)
from argosy import dbapi
connection = dbapi.connect({str(tmp_path / "data")!r})
connection.execute("SELECT upper('a')")
connection.close()
print([name for name in {libraries} if name in sys.modules])"""
    assert run_python("-c", code, path=str(ROOT)).stdout == "False\n[]\n"


def test_embedded_use_and_scripts_do_not_import_what_they_do_not_need(tmp_path):
    path = str(tmp_path / "data")
    code = f"""import argosy, sys
with argosy.open({path!r}) as db:
    db["key"] = "value"
print([name for name in ("ssl", "argosy.sql", "argosy.runtime.join") if name in sys.modules])
from argosy.cli import main
main(["sql", "--data", {path!r}, "-c", "SELECT 1"], standalone_mode=False)
print([name for name in ("ssl", "trio", "rich.console", "prompt_toolkit") if name in sys.modules])"""
    assert run_python("-c", code, path=str(ROOT)).stdout == "[]\n1\n[]\n"


def test_local_node_leaves_the_logic_of_a_node_until_its_writer_is_starting():
    code = "import argosy.runtime.local_node, sys; print('argosy.node.raftstore.store' in sys.modules)"
    assert run_python("-c", code, path=str(ROOT)).stdout == "False\n"


def test_sync_api_and_status_command_do_not_import_trio(tmp_path):
    code = f"import argosy, sys\nwith argosy.open({str(tmp_path / 'data')!r}): print('trio' in sys.modules)"
    assert run_python("-c", code, path=str(ROOT)).stdout == "False\n"
    code = "import argosy.cli.status, sys; print('trio' in sys.modules)"
    assert run_python("-c", code, path=str(ROOT)).stdout == "False\n"


@pytest.mark.parametrize("statement", ["import argosy", "import argosy.dbapi", "runpy.run_module('argosy')"])
def test_windows_is_rejected_before_any_posix_import_fails(statement):
    code = f"import runpy, sys; sys.platform = 'win32'; sys.modules['fcntl'] = None; {statement}"
    result = run_python("-c", code, path=str(ROOT))
    assert result.returncode == 1
    assert result.stderr.splitlines()[-1].startswith("ImportError: argosy does not run on Windows")
