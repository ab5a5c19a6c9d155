"""The work of a cluster while one range is down, and the command that gives such a range up."""

import json
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

import argosy
import argosy.testing
from argosy.backup.create import ChainEnded
from argosy.cli import main
from argosy.cli.support.target import Target
from argosy.gateway.backups.scheduler import Scheduler
from argosy.gateway.base.config import BackupSchedule
from argosy.node.base.clock import wall_time
from argosy.node.base.spans import after_prefix
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY, SQL_SPACE, USER_SPACE
from argosy.ranges.placement.protocol.rules import SetPlacementRule
from argosy.sql.storage.catalog import all_tables
from argosy.sql.watch.lookup import sql_database
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.worker import GcWorker
from argosy.txn.size_limits.enforcement import find_full_databases
from tests.argosy.cli.recover_support import printed_commands
from tests.simulator.invariants.convergence import run_full_gc
from tests.simulator.loss_scenarios import SCENARIOS
from tests.simulator.rule_scenarios import EAST
from tests.simulator.workloads.sql.connections import Gateways, query

GIVE_UP = "recover give-up --lost 4"
CHEAP = (("disk", "cheap"),)


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize("name", SCENARIOS)
@pytest.mark.parametrize("seed", [1, *[pytest.param(each, marks=pytest.mark.long) for each in range(2, 7)]])
def test_scenario(name, seed):
    SCENARIOS[name](seed)


class Site:
    """A cluster whose node 4 alone holds the table `cache`."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.db = cluster.database
        self.run = self.db.runner.run
        self.core = cluster._ready_cluster.core
        self.sql("CREATE TABLE cache (k int PRIMARY KEY, a int); CREATE INDEX by_a ON cache (a)")
        self.sql("CREATE TABLE kept (k int PRIMARY KEY); INSERT INTO cache VALUES (1, 2); INSERT INTO kept VALUES (1)")
        self.db.set_placement(table="cache", replicas=1, require="disk=cheap")
        self.db.wait_for_placement()
        cluster.run_for(5)

    def sql(self, text):
        return self.run(query(Gateways().connect(self.core, {}), text))

    def stop_node(self):
        self.cluster.crash(4)
        self.cluster.run_for(5)


@pytest.fixture
def site(monkeypatch):
    with argosy.testing.cluster(4, labels={4: {"disk": "cheap"}}) as cluster:
        site = Site(cluster)
        router = site.core.router
        connection = SimpleNamespace(core=site.core, client=site.core, clock=router, admin_request=router.call_pd)
        monkeypatch.setattr(Target, "open_connection", lambda _: nullcontext((connection, site)))
        monkeypatch.setattr(Target, "open_database", lambda _, collect: nullcontext(site.db))
        yield site


def cli(words, status=0):
    result = CliRunner().invoke(main, [*words.split(), "--connect", "127.0.0.1:1"], catch_exceptions=False)
    assert result.exit_code == status, result.output
    return result.stdout if "--json" in words else result.output


def follow(site, advice, backups):
    """Run the printed commands. The shell cannot reach a simulated cluster, so its statements take another way."""
    for words in printed_commands(advice, BACKUPS=backups):
        if words[0] == "sql":
            site.sql(words[words.index("-c") + 1])
        else:
            result = CliRunner().invoke(main, words, catch_exceptions=False)
            assert result.exit_code == 0 and "WARNING" not in result.output, result.output


@pytest.mark.long
def test_giving_up_names_the_data_and_resumes_collection_and_backups(site, tmp_path):
    site.db.set_placement(prefix="session/", replicas=1, require="disk=cheap")
    site.db.wait_for_placement()
    site.db.put("session/1", "value", ttl=200)
    site.db.backup(tmp_path, keep_history=3600)
    before = site.run(site.core.router.get_timestamps())
    cli(f"{GIVE_UP},x", 2)
    assert "does not exist" in cli("recover give-up --lost 9", 1)
    assert "is running" in cli(GIVE_UP, 1)
    site.stop_node()
    assert "disk=cheap" in cli(GIVE_UP, 1)
    site.cluster.restart(4)
    site.cluster.lose_disk(4)
    assert not site.run(GcWorker(site.core.router, IntentResolver(site.core.router)).advance(before))
    lost = sorted(each["range"] for each in json.loads(cli(f"{GIVE_UP} --plan --json"))["lost"])
    assert f"garbage collection waits for ranges {lost[0]}" in cli("status", 1)
    plan = cli(GIVE_UP, 3)
    assert all(each in plan for each in ("table 'cache'", "index 'by_a'", "prefix session/")) and "kept" not in plan
    assert json.loads(cli("status --json", 1))["unavailable_ranges"] == lost
    assert "backup BACKUPS --full" in cli(f"{GIVE_UP} --yes")
    assert "nothing to give up" in cli(GIVE_UP, 1)
    assert "already been removed" in cli("decommission 4")
    assert site.cluster.leader("session/1") == 5
    assert site.sql("SELECT (SELECT count(*) FROM cache), count(*) FROM kept") == [(0, 1)]
    site.sql("REINDEX TABLE cache")
    cli("check --sql")
    with pytest.raises(argosy.HistoryCollected), site.db.watch(prefix="session/", after=before) as watch:
        next(watch)
    with pytest.raises(ChainEnded, match="given up"):
        site.db.backup(tmp_path)
    site.db.backup(tmp_path, full=True)
    site.db.put("session/1", "permanent")
    site.run(run_full_gc(site.core.router))
    site.cluster.run_for(200)
    assert site.db.get("session/1") == b"permanent"


@pytest.mark.long
def test_the_advice_repairs_a_table_whose_index_has_survived(site, tmp_path):
    site.sql("ALTER TABLE kept ADD u int UNIQUE; UPDATE kept SET u = 7")
    tables = site.run(all_tables(site.core.with_keyspace(SQL_SPACE).begin()))
    (rows,) = [SQL_SPACE + each.prefix for each in tables if each.name == "kept"]
    rule = EAST.replace(spans=((rows, after_prefix(rows)),), replicas=1, required=CHEAP)
    site.run(site.core.router.call_pd(SetPlacementRule(rule), 10.0))
    site.db.wait_for_placement()
    site.db.backup(tmp_path)
    site.cluster.run_for(5)
    site.cluster.lose_disk(4)
    site.cluster.run_for(5)
    advice = cli(f"{GIVE_UP} --yes")
    assert "kept_u_key" in cli("check --sql", 1)
    follow(site, advice, tmp_path)
    assert site.sql("SELECT k, u FROM kept") == [(1, 7)]


def test_the_advice_restores_all_lost_data_after_the_schedule_has_begun_a_new_chain(site, tmp_path):
    site.sql(
        'CREATE TABLE "order" (n int, twice int GENERATED ALWAYS AS (2 * n) STORED); INSERT INTO "order" VALUES (3)'
    )
    site.sql("CREATE TABLE cache_restored (k int); INSERT INTO cache_restored VALUES (5)")
    site.db.batch([("cold/1", "a"), ("part/1", "b"), ("part/7", "c")])
    site.db.mapping("people")[1] = "Ada"
    for data in ({"prefix": "cold/"}, {"mapping": "people"}, {"table": '"order"'}):
        site.db.set_placement(replicas=1, require="disk=cheap", **data)
    part = EAST.replace(spans=((USER_SPACE + b"part/0", USER_SPACE + b"part/5"),), replicas=1, required=CHEAP)
    site.run(site.core.router.call_pd(SetPlacementRule(part), 10.0))
    site.db.wait_for_placement()
    site.cluster.run_for(5)
    schedule = Scheduler(BackupSchedule(str(tmp_path), 0.0, 3600.0, 3600.0, None), Mock(), wall_time)
    schedule.step(site.db)
    site.cluster.lose_disk(4)
    site.cluster.run_for(5)
    advice = cli(f"{GIVE_UP} --yes")
    schedule.step(site.db)
    assert [each.base for each in argosy.list_backups(tmp_path)] == [None, None]
    assert "with --backup 1" in cli(f"restore {tmp_path} --prefix cold/ --to copy/", 1)

    follow(site, advice, tmp_path)
    assert "--ignore-placement" not in advice, "node 5 has the labels of node 4"
    assert site.sql('SELECT * FROM cache, "order", cache_restored') == [(1, 2, 3, 6, 5)]
    assert site.db.get_many(["cold/1", "part/1", "restored/part/1"]) == [b"a", None, b"b"]
    assert dict(site.db.mapping("people")) == {1: "Ada"}


@pytest.mark.long
def test_the_advice_works_without_the_lost_labels_and_a_merge_names_its_obstacle(site, tmp_path):
    site.db.backup(tmp_path, keep_history=3600)
    site.stop_node()
    site.db.remove_placement(table="cache")
    site.db.put("marker", "")
    follow(site, cli(f"{GIVE_UP} --yes"), tmp_path)
    assert site.sql("SELECT * FROM cache") == [(1, 2)]
    replaced = max(json.loads(cli("ranges --table cache --json")), key=lambda each: each["span_version"])
    site.cluster.run_for(10)
    assert "cannot merge until garbage collection" in cli(f"merge {replaced['start_name']}", 1)
    assert "was given up or recovered" in json.loads(cli("ranges --history --json"))["changes"][-1]["outcome"]


@pytest.mark.long
def test_a_restore_names_the_silent_node_that_it_waits_for(site, tmp_path, monkeypatch):
    monkeypatch.setattr("argosy.backup.placement.INSTALL_SECONDS", 5.0)
    site.db.backup(tmp_path)
    site.stop_node()
    stages = []
    with pytest.raises(argosy.Unavailable, match="node 4 with disk=cheap does not respond"):
        site.db.restore_copy(source=tmp_path, table="cache", to="copy", progress=lambda stage, *_: stages.append(stage))
    assert sum("node 4 with disk=cheap does not respond" in each for each in stages) >= 4


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("span", [(MIN_KEY, USER_SPACE), (SQL_SPACE, SQL_SPACE + b"\x21"), (b"\x30", MAX_KEY)])
def test_essential_keys_are_not_given_up(site, span):
    rule = EAST.replace(spans=(span,), replicas=1, required=CHEAP)
    site.db.remove_placement(table="cache")
    site.run(site.core.router.call_pd(SetPlacementRule(rule), 10.0))
    site.db.wait_for_placement()
    site.cluster.run_for(5)
    site.stop_node()
    assert "cannot be given up" in cli(f"{GIVE_UP} --yes", 1)


@pytest.mark.long
def test_backups_name_missing_data_and_skip_it_once_dropped(site, tmp_path):
    site.db.backup(tmp_path)
    site.stop_node()
    for full in (False, True):
        with pytest.raises(argosy.Unavailable, match=r"cannot read range .* table 'cache'.* index 'by_a'"):
            site.db.backup(tmp_path, full=full)
    site.sql("DROP TABLE cache")
    with pytest.raises(ChainEnded, match="dropped since"):
        site.db.backup(tmp_path)
    site.db.backup(tmp_path, full=True)
    site.db.backup(tmp_path)


@pytest.mark.long
def test_other_tasks_pass_an_unavailable_range(site):
    site.sql("CREATE DATABASE other")
    gateways = Gateways()
    gateways.engine_of(site.core).database = site.run(sql_database(site.core, "other"))
    site.run(query(gateways.connect(site.core, {}), "CREATE TABLE t (k int PRIMARY KEY); INSERT INTO t VALUES (1)"))
    site.stop_node()
    for name in ("argosy", "other"):
        site.sql(f"ALTER DATABASE {name} SET argosy.size_limit = 1")
    (full,) = site.run(find_full_databases(site.core.with_keyspace(SQL_SPACE).begin(), ()))
    assert "other" in full.reason
    site.db.set_placement(table="kept", replicas=1)
    site.sql("TRUNCATE kept")
    site.cluster.run_for(30)
    assert {len(each.replicas) for each in site.db.ranges() if "kept" in (each.rule or "")} == {1}
    assert len(json.loads(cli("ranges --garbage --json"))) == len(site.db.ranges())
    report = json.loads(cli("check --json", 1))
    assert report["rows"] and {each["node"] for each in report["unchecked"]} == {4}
    report = json.loads(cli("check --sql --json", 1))
    assert (report["tables"], [each["table"] for each in report["unchecked"]]) == (2, ["cache"])


@pytest.mark.parametrize("labels", [{4: {"a": "b"}}, {1: {"a": 1}}, {1: {"": "b"}}, {1: "a=b"}, [{"a": "b"}]])
def test_invalid_labels_are_refused(labels):
    with pytest.raises((TypeError, ValueError), match="label"), argosy.testing.cluster(labels=labels):
        pass
