"""The environment variables of `argosy start`, and its memory budget."""

import click
import pytest
from click.testing import CliRunner

from argosy.cli.start import start_command
from argosy.cli.support.memory_option import choose_budget, parse_size
from argosy.node.base.child_process import START_VARIABLES, child_environment
from argosy.runtime.memory import limits
from argosy.runtime.memory.budget import MIB, SCALE_MIN, divide_budget

GIB = 1 << 30


def parse(*arguments):
    return start_command.make_context("start", list(arguments)).params


def test_every_option_has_a_variable_that_child_processes_do_not_inherit(monkeypatch):
    assert {each.envvar for each in start_command.params} == START_VARIABLES
    monkeypatch.setenv("ARGOSY_JOIN", "production:4480")
    assert "ARGOSY_JOIN" not in child_environment()


def test_variables_give_what_the_options_give(monkeypatch):
    expected = parse("--data=d", "--pg-listen=h:1", "--cores=2", "--insecure", "--label=zone=a b", "--label=host=x=")
    values = {"DATA": "d", "PG_LISTEN": "h:1", "CORES": "2", "INSECURE": "true", "LOG_JSON": "false", "HTTP": ""}
    for name, value in (values | {"LABEL": "region=,zone=a b, host=x=,"}).items():
        monkeypatch.setenv(f"ARGOSY_{name}", value)
    assert parse() == expected
    assert parse("--cores=3", "--label=a=b,c") == expected | {"cores": 3, "labels": ("a=b,c",)}


@pytest.mark.parametrize(
    ("name", "value", "message"),
    [
        ("JOIN", "", "ARGOSY_JOIN is empty"),
        ("CORES", "many", "ARGOSY_CORES"),
        ("LABEL", "zone", "'zone' is not a valid label"),
        ("MEMORY", "lots", "'lots' is not a size"),
        ("MEMORY", "100M", "100M is too small: a node with these options needs at least"),
    ],
)
def test_bad_variable_is_refused_before_anything_is_created(tmp_path, name, value, message):
    result = CliRunner().invoke(start_command, [f"--data={tmp_path / 'data'}"], env={f"ARGOSY_{name}": value})
    assert result.exit_code == 2 and message in result.output
    assert not list(tmp_path.iterdir())


@pytest.fixture
def cgroups(tmp_path, monkeypatch):
    """Return a function that describes the control groups of a machine with 64 GiB."""
    monkeypatch.setattr(limits, "CGROUPS", tmp_path)
    monkeypatch.setattr(limits, "OWN_CGROUPS", tmp_path / "own")
    monkeypatch.setattr(limits, "machine_memory", lambda: 64 * GIB)

    def describe(own, files):
        for name, value in {"own": own, **files}.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(f"{value}\n")

    return describe


@pytest.mark.parametrize(
    ("own", "files", "expected"),
    [
        ("0::/", {"memory.max": GIB}, GIB),
        ("0::/a/b", {"a/b/memory.max": "max", "a/memory.max": GIB, "other/memory.max": 1}, GIB),
        ("0::/a", {"a/memory.max": 2 * GIB, "a/memory.high": GIB}, GIB),
        ("0::/a", {"a/memory.max": "max"}, None),
        ("5:cpu:/x\n4:memory:/a/b\n0::/", {"memory/a/b/memory.limit_in_bytes": GIB}, GIB),
        ("4:cpu,memory:/docker/id", {"memory/memory.limit_in_bytes": GIB}, GIB),
        ("4:memory:/", {"memory/memory.limit_in_bytes": (1 << 63) - 4096}, None),
        ("4:memory:/task/id", {"memory/memory.stat": f"cache 0\nhierarchical_memory_limit {GIB}"}, GIB),
        ("nonsense", {}, None),
    ],
)
def test_limit_of_the_control_group(cgroups, own, files, expected):
    cgroups(own, files)
    assert limits.cgroup_limit() == expected


def test_sizes(cgroups):
    cgroups("0::/", {"memory.max": GIB})
    assert {parse_size(each) for each in ("512M", "512mb", "512Mi", "0.5GiB", "524288K", "536870912", "50%")} == {
        GIB // 2
    }
    for text in ("", "-1G", "1e9", "101%", "1P", "nan", "9" * 400):
        with pytest.raises(click.BadParameter):
            parse_size(text)


def test_default_is_a_share_of_the_control_group_and_never_refused(cgroups):
    warnings = []
    assert choose_budget(None, 1, [], warnings.append) is None
    cgroups("0::/", {"memory.max": GIB})
    assert choose_budget(None, 1, ["pg"], warnings.append).total == 768 * MIB
    assert not warnings
    assert choose_budget("2G", 1, ["pg"], warnings.append).total == 2 * GIB
    assert choose_budget(None, 8, ["pg"], warnings.append).scale == SCALE_MIN
    assert ["--memory is 2048M" in warnings[0], "needs at least" in warnings[1]] == [True, True]


def test_every_process_takes_from_the_budget():
    nodes = [(1, []), (1, ["http"]), (1, ["http", "etcd"]), (1, ["http", "etcd", "pg"]), (2, ["http", "etcd", "pg"])]
    scales = [divide_budget(2 * GIB, *each).scale for each in nodes]
    assert scales == sorted(set(scales), reverse=True) and scales[-1] > SCALE_MIN
    assert divide_budget(64 * GIB, *nodes[-1]).scale == 1
