"""Tests of `argosy split`, `merge` and `ranges` with the keys of tables, mappings and etcd clients."""

import json
import shlex

import pytest
from click.testing import CliRunner

import argosy
from argosy.api.mapping.rows import RowFormat
from argosy.cli import main
from argosy.cli.ranges import split_requests
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.sql.storage import key_owners
from argosy.txn.placement.messages import KeepSplit


@pytest.fixture(scope="module")
def cli(tmp_path_factory):
    def run(command, status=0):
        result = CliRunner().invoke(main, [*shlex.split(command), "--connect", address], catch_exceptions=False)
        assert result.exit_code == status, result.output
        return result.output

    with argosy.open(tmp_path_factory.mktemp("node") / "data", listen="127.0.0.1:0") as db:
        address = db._runner.loop.transport._listener.address
        run("sql -c 'CREATE TABLE t (k INTEGER PRIMARY KEY, city TEXT); CREATE INDEX by_city ON t (city)'")
        run("sql -c 'CREATE TABLE h (k INTEGER PRIMARY KEY) WITH (bucket_count = 2)'")
        run("sql --dialect postgres -c 'CREATE DATABASE shop'")
        run("sql --dialect postgres --database shop -c 'CREATE SCHEMA eu; CREATE TABLE eu.t (day DATE PRIMARY KEY)'")
        yield run


@pytest.mark.parametrize(
    ("selection", "keys", "names"),
    [
        ("--table t", "20 10", ["sql:argosy.t(10)", "sql:argosy.t(20)"]),
        ("--index by_city", "Oslo,7", ["sql:argosy.t@by_city('Oslo', 7)"]),
        ("--table h", "", ["sql:argosy.h#0", "sql:argosy.h#1"]),
        ("--database shop --table eu.t", "2027-01-02", ["sql:shop.eu.t('2027-01-02')"]),
        ("--mapping stock", "pear 7", ["mapping:stock['pear']", "mapping:stock[7]"]),
        ("--prefix user/", "7", ["user/7"]),
        ("--etcd-prefix /a/", "[b]", ["etcd:/a/[b]"]),
    ],
)
def test_split_names_its_keys_and_ranges_lists_them(cli, selection, keys, names):
    assert cli(f"split {selection} {keys}").splitlines() == [f"split at {each}" for each in names]
    listed = [each["start_name"] for each in json.loads(cli(f"ranges {selection} --json"))]
    assert listed[1 : 1 + len(names)] == names
    assert len(listed) == 1 + len(names) or selection == "--table t"  # A table includes its indexes.
    assert names[0] in cli("ranges") and names[0] in cli("sql --mode csv -c 'SHOW RANGES'")
    assert json.loads(cli(f"split {shlex.quote(names[0])} --json"))["key_names"] == names[:1]


def test_a_database_selects_the_ranges_of_its_tables(cli):
    cli("split --database shop --table eu.t 2027-01-02")
    assert json.loads(cli("ranges --database shop --json"))[-1]["start_name"] == "sql:shop.eu.t('2027-01-02')"
    assert "sql:argosy.t(10)" not in [each["start_name"] for each in json.loads(cli("ranges --database shop --json"))]


def test_a_mapping_is_restored_by_name_and_a_prefix_stays_plain_text(cli, tmp_path):
    cli(f"put --hex 0x{RowFormat('people', 'cbor').encode_key(1).hex()} 0x07")
    cli(f"put --hex 0x{b'mapping:people[]/1'.hex()} 0x{b'plain'.hex()}")
    cli(f"backup {tmp_path}")
    assert "restored 1 row" in cli(f"restore {tmp_path} --mapping people --to copy")
    assert json.loads(cli("mappings copy cbor --json")) == {"key": "1", "value": "7"}
    assert "use --mapping NAME" in cli(f"restore {tmp_path} --prefix 'mapping:people[]' --to text")
    assert cli("get text/1") == "plain"


def test_a_restore_that_matches_nothing_names_a_backup_with_the_data(cli, tmp_path, monkeypatch):
    for change in ("", "CREATE TABLE r (k INTEGER); INSERT INTO r VALUES (1)", "DELETE FROM r", "DROP TABLE r"):
        cli(f"sql -c '{change or 'SELECT 1'}'")
        cli("put gone/1 x" if "INSERT" in change else "delete --prefix gone/")
        cli(f"backup {tmp_path}")
    restore = f"restore {tmp_path}"
    for selection in ("--prefix gone/ --to back/", "--table r --to empty --backup 3"):
        for _ in range(2):  # The first attempt must not have taken the name.
            error = cli(f"{restore} {selection}", status=1)
            assert "nothing was restored" in error and "--backup 2" in error
    assert '"backup_with_data": 2' in cli(f"{restore} --prefix gone/ --to back/ --json --allow-empty")
    assert "backup 2 has it" in cli(f"{restore} --table r --to back", status=1)
    assert "or in any other" in cli(f"{restore} --prefix never/ --to back/", status=1)
    assert "an earlier time" in cli("restore --prefix never/ --to back/ --time '0s ago'", status=1)
    first, _, third, _ = argosy.list_backups(tmp_path)
    assert "1 row from backup 2" in cli(f"{restore} --table r --to back --backup-before {third.timestamp}")
    assert "no intact backup" in cli(f"{restore} --table r --to old --backup-before {first.timestamp}", status=1)

    monkeypatch.setattr("argosy.backup.copies.job.THOROUGH_BYTES", 0)
    cli("put gone/1 x")
    cli(f"backup {tmp_path}")
    cli("delete gone/1")
    cli(f"backup {tmp_path} --full")
    assert "--backup 5" in cli(f"{restore} --prefix gone/ --to back/", status=1)


def test_etcd_key_is_split_and_merged_in_its_own_space(cli):
    cli("split etcd:/m")
    assert b"\x40/m".hex() in cli("ranges --json")
    cli("merge etcd:/m")
    assert "etcd:/m" not in cli("ranges")


@pytest.mark.sampled(every=4)
@pytest.mark.parametrize("key", ["m", "system:config", "mapping:x", "sql:q"])
def test_plain_key_is_split_without_being_kept(cli, monkeypatch, key):
    monkeypatch.setattr("argosy.cli.ranges.KeepSplit", lambda _: pytest.fail("the split is kept"))
    assert cli(f"split {key}") == f"split at {key}\n"
    assert f'"10{key.encode().hex()}"' in cli("ranges --json")
    assert cli(f"merge {key}") == f"merged at {key}\n"


def test_each_range_is_kept_right_after_the_split_at_its_end():
    a, b, c = b"@a", b"@b", b"@c"
    requests = list(split_requests([a, b, c], ["etcd:a", "etcd:b", "etcd:c"]))
    assert requests == [AdminSplit(a), AdminSplit(b), KeepSplit(a), AdminSplit(c), KeepSplit(b), KeepSplit(c)]


def test_ids_replace_names_while_the_catalog_is_unavailable(cli, monkeypatch):
    def fail(_):
        raise argosy.Unavailable("no quorum")

    monkeypatch.setattr(key_owners, "database_names", fail)
    assert cli("split sql:16@1(10)") == "split at sql:16@1(10)\n"
    assert "sql:16@1(10)" in cli("ranges")


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("split", "pass a KEY"),
        ("split --table nope", "does not exist"),
        ("split --table h --index by_city", "does not exist"),
        ("split --table t x", "x is not a valid INTEGER"),
        ("split sql:t(1)", "names no table"),
        ("ranges --table t --mapping m", "select only one"),
        ("split --database shop", "needs --table"),
        ("ranges --database nope", "does not exist"),
        ("ranges --hex --prefix 0xq", "not valid hexadecimal"),
        ("restore --prefix a --to 0x00 --time 1", "pass --text or --hex"),
        ("placement remove --index by_city", "select the --table"),
        ("restore --etcd-prefix /a --to /b", "restore the whole backup"),
        ("restore --mapping m --prefix p --to q", "select only one"),
        ("restore --mapping m --to n --backup-before 7", "needs the SOURCE"),
        ("watch k --mapping m", "only one of"),
        ("ranges --table t --history", "covers all ranges"),
    ],
)
def test_mistakes_are_explained(cli, command, message):
    assert message in cli(command, status=2)


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("placement remove --table t --prefix p", "select only one"),
        (f"placement remove --mapping {'m' * 101}", "1 to 100 bytes"),
        (f"ranges --mapping {'m' * 101}", "1 to 100 bytes"),
    ],
    ids=["conflict", "placement", "ranges"],
)
def test_mistakes_keep_their_released_exit_status(cli, command, message):
    assert message in cli(command, status=1)
