"""Tests of how `argosy status` reports broken links between nodes."""

import json

from click.testing import CliRunner

from argosy.cli import main
from argosy.cli.support.admin_client import AdminSession
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, ListNodes, ListNodesResponse
from argosy.ranges.placement.protocol.messages import ClusterSettings


def test_status_names_a_broken_link(monkeypatch):
    status = ClusterStatusResponse(
        False, 0, 3, 1, (), (), (), (), 0, 0, 0, 0, (), (), 3_600.0, ClusterSettings(), broken_links=((2, 3),)
    )
    monkeypatch.setattr("argosy.cli.status.fetch_holds", lambda session, status: None)
    monkeypatch.setattr(
        AdminSession, "request", lambda _, asked: ListNodesResponse(()) if asked == ListNodes() else status
    )
    result = CliRunner().invoke(main, ["status"])
    assert result.exit_code == 1
    assert result.output.splitlines()[4].startswith(
        "broken link: nodes 2 and 3 are running but cannot reach each other"
    )
    assert json.loads(CliRunner().invoke(main, ["status", "--json"]).output)["broken_links"] == [{"nodes": [2, 3]}]
