"""Tests of the directories and ports that `argosy dev` chooses, and of what it prints about them."""

import socket

import click
import pytest
from click.testing import CliRunner

from argosy.cli import main
from argosy.cli.dev import layout, supervisor
from argosy.cli.support.options import DEFAULT_ADDRESS


def test_nodes_get_consecutive_ports_from_the_default_address(tmp_path, monkeypatch):
    monkeypatch.setattr(layout, "_require_free", lambda port, option: None)
    port = main.commands["dev"].make_context("dev", []).params["port"]
    addresses = [each.listen for each in layout.plan_nodes(tmp_path, None, port)]
    assert addresses == [DEFAULT_ADDRESS, "127.0.0.1:4481", "127.0.0.1:4482"]
    assert "--connect" not in "".join(supervisor.connection_lines(addresses))
    assert "argosy sql --connect 127.0.0.1:4481" in "".join(supervisor.connection_lines(addresses[1:]))


def test_existing_members_start_first_and_are_never_left_out(tmp_path):
    for name in ("node2", "node3"):
        (tmp_path / name / "journal").mkdir(parents=True)
    assert [each.number for each in layout.plan_nodes(tmp_path, None, 0)] == [2, 3]
    assert [each.number for each in layout.plan_nodes(tmp_path, 4, 0)] == [2, 3, 1, 4]
    with pytest.raises(click.ClickException, match="holds a cluster of 2 nodes"):
        layout.plan_nodes(tmp_path, 1, 0)


def test_directory_of_a_single_node_is_refused(tmp_path):
    (tmp_path / "identity").touch()
    with pytest.raises(click.ClickException, match="argosy start"):
        layout.plan_nodes(tmp_path, None, 0)


def test_taken_port_is_one_line_and_creates_nothing(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        result = CliRunner().invoke(main, ["dev", "--port", str(port), "--data", str(tmp_path / "data")])
    (line,) = result.output.splitlines()
    assert result.exit_code == 1
    assert line.startswith(f"Error: port {port} is in use")
    assert not (tmp_path / "data").exists()


def test_taken_default_port_of_a_gateway_is_replaced(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        listen = f"127.0.0.1:{taken.getsockname()[1] - layout.DEFAULT_PORT_OFFSETS['pg']}"
        assert "--pg-listen=127.0.0.1:0" in layout.gateway_options(layout.NodePlan(1, tmp_path, listen, {}))
        asked = layout.gateway_options(layout.NodePlan(1, tmp_path, listen, {"pg": "127.0.0.1:5432"}))
        assert [each for each in asked if each.startswith("--pg")] == ["--pg-listen=127.0.0.1:5432"]


def test_gateways_get_consecutive_ports_too(tmp_path, monkeypatch):
    with pytest.raises(click.ClickException, match="pass a lower --etcd-port"):
        layout.plan_nodes(tmp_path, 1, 0, {"etcd": layout.PORT_MAX + 1})
    monkeypatch.setattr(layout, "_require_free", lambda *_: None)
    plans = layout.plan_nodes(tmp_path, 2, 0, {"etcd": 2379})
    assert [each.gateways for each in plans] == [{"etcd": "127.0.0.1:2379"}, {"etcd": "127.0.0.1:2380"}]
