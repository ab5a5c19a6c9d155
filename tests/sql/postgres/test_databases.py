"""CREATE DATABASE and DROP DATABASE."""

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.storage.databases import catalog_prefix, resolve_database
from argosy.sql.storage.unpublished.storage import LoadLimits
from tests.sql.support.postgres_client import PostgresClient
from tests.sql.support.sync_session import SyncSession

ITEMS = "CREATE TABLE items (id serial PRIMARY KEY, name text UNIQUE)"


@pytest.fixture
def connect(pg):
    """Yield a function that connects to a database by name. All created databases are dropped afterwards."""

    def open_client(name):
        engine = PostgresEngine(pg.engine.database.router, pg.wait(resolve_database(pg.engine.database, name)))
        client = PostgresClient(engine, pg.wait)
        client.session = PostgresSession(engine, "argosy", name, 1, {})
        return client

    yield open_client
    for (name,) in pg("SELECT datname FROM pg_database WHERE datname NOT IN ('argosy', 'postgres')"):
        pg(f'DROP DATABASE "{name}"')


@pytest.fixture
def shop(pg, connect):
    assert pg("CREATE DATABASE shop") == "CREATE DATABASE"
    client = connect("shop")
    client(f"{ITEMS}; INSERT INTO items (name) VALUES ('fig')")
    return client


def stored_keys(pg):
    SyncSession(pg.engine, pg.wait).collect()
    return {key for key, _ in pg.wait(pg.engine.database.scan())}


def test_databases_have_their_own_objects(pg, run, shop):
    assert pg.error("TABLE items").state == "42P01"
    pg(f"{ITEMS}; INSERT INTO items (name) VALUES ('pear'), ('fig'); CREATE VIEW names AS SELECT name FROM items")
    for _ in range(2):  # The second time, it is a point read with a cached plan.
        assert shop("SELECT name FROM items WHERE id = $1", 1) == [("fig",)]
    assert run("SELECT name FROM items WHERE id = 1") == [("pear",)]
    assert shop("SELECT table_catalog, table_name FROM information_schema.tables WHERE table_schema = 'public'") == [
        ("shop", "items")
    ]
    shop("DROP TABLE items")
    assert pg.value("SELECT count(*) FROM names") == 2


def test_a_name_that_was_never_created_is_refused(pg, connect):
    assert pg("DROP DATABASE IF EXISTS alias") == "DROP DATABASE"
    assert pg.notices() == ['database "alias" does not exist, skipping']
    assert pg.error("DROP DATABASE alias").state == "3D000"
    with pytest.raises(SqlError, match='put the tables in "argosy"') as caught:
        connect("alias")
    assert caught.value.state == "3D000"


def test_a_schema_change_aborts_only_the_writers_of_its_table_in_its_database(pg, shop, connect):
    shop("BEGIN; INSERT INTO items (name) VALUES ('pear')")
    pg(ITEMS)
    shop("COMMIT; BEGIN; INSERT INTO items (name) VALUES ('plum')")
    connect("shop")("CREATE TABLE other (id integer)")
    shop("COMMIT; BEGIN; INSERT INTO items (name) VALUES ('lime')")
    connect("shop")("ALTER TABLE items ADD COLUMN price integer")
    assert "changed the schema" in shop.error("COMMIT").fields["detail"]


def test_a_drop_aborts_an_open_writer(pg, shop):
    shop("BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO items VALUES (7, 'lost')")
    pg("DROP DATABASE shop WITH (FORCE)")
    with pytest.raises(SqlError, match="40001"):
        shop("COMMIT")


def test_a_drop_removes_all_keys_but_the_name(pg, connect):
    pg(f"{ITEMS}; DROP TABLE items")
    before = stored_keys(pg)
    pg("CREATE DATABASE brief")
    brief = connect("brief")
    brief(f"{ITEMS}; CREATE TABLE parts (item integer REFERENCES items); CREATE VIEW v AS TABLE parts")
    brief("INSERT INTO items (name) VALUES ('fig'); INSERT INTO parts VALUES (1)")
    assert any(key.startswith(catalog_prefix(brief.engine.database_id)) for key in stored_keys(pg))
    pg("DROP DATABASE brief WITH (FORCE)")
    (left,) = stored_keys(pg) - before
    assert b"brief" in left


def test_a_dropped_database_refuses_old_and_new_connections(pg, shop, connect):
    reader = connect("shop")
    reader("SELECT name FROM items WHERE id = $1", 1)
    shop("BEGIN; INSERT INTO items (name) VALUES ('pear')")
    pg("DROP DATABASE shop")
    assert shop.error("COMMIT").state == "40001"
    with pytest.raises(SqlError, match='database "shop" does not exist'):
        connect("shop")
    pg("CREATE DATABASE shop")
    assert shop.error("CREATE TABLE other (id integer)").state == "57P01"
    assert reader.error("SELECT name FROM items WHERE id = $1", 1).state == "57P01"
    assert connect("shop").error("TABLE items").state == "42P01"


@pytest.mark.parametrize("limits", [LoadLimits(), LoadLimits(spill_bytes=1, inline_bytes=1)], ids=["small", "large"])
def test_a_template_is_copied(pg, shop, connect, limits):
    shop("CREATE TABLE parts (item integer REFERENCES items); CREATE VIEW names AS SELECT name FROM items")
    maker = connect("postgres")
    maker.engine.load_limits = limits
    maker("CREATE DATABASE clone WITH TEMPLATE shop")
    clone = connect("clone")
    for each, name in ((shop, "pear"), (clone, "plum")):
        assert each.value("INSERT INTO items (name) VALUES ($1) RETURNING id", name) == 2
    pg("DROP DATABASE shop")
    assert clone("TABLE names ORDER BY 1") == [("fig",), ("plum",)]
    assert clone.error("INSERT INTO items (name) VALUES ('fig')").state == "23505"
    assert clone.error("INSERT INTO parts VALUES (9)").state == "23503"


def test_the_catalog_lists_all_databases(pg, shop):
    listing = "SELECT datname, datname = current_database() FROM pg_database ORDER BY oid"
    assert pg(listing) == [("argosy", True), ("postgres", False), ("shop", False)]
    assert shop(listing) == [("argosy", False), ("postgres", False), ("shop", True)]
    assert pg("SELECT has_database_privilege('shop', 'connect'), pg_database_size('shop') > 0") == [(True, True)]
    assert shop.value("SELECT pg_database_size('shop')") > 0


def test_a_statement_can_name_only_its_own_database(pg, shop):
    pg(ITEMS)
    for _ in range(3):  # The repetitions use a template.
        assert shop("DELETE FROM shop.public.items WHERE id = 5") == "DELETE 0"
        assert pg.error("DELETE FROM shop.public.items WHERE id = 5").state == "0A000"
    assert shop.error("SELECT * FROM argosy.public.items WHERE id = $1", 1).state == "0A000"
    assert pg.error("DROP TABLE shop.public.items").state == "0A000"


def test_advisory_locks_belong_to_a_database(pg, shop, connect):
    clients = (pg, shop, connect("shop"))
    assert [each.value("SELECT pg_try_advisory_lock(1)") for each in clients] == [True, True, False]
    shop("SELECT pg_advisory_unlock_all()")


def test_invalid_or_unsupported_database_statements_are_refused(pg, shop):
    pg("CREATE DATABASE plain OWNER me ENCODING 'UTF-8' LC_COLLATE 'C' TEMPLATE template0 CONNECTION LIMIT -1")
    for text, state in {
        "CREATE DATABASE shop": "42P04",
        "CREATE DATABASE argosy": "42P04",
        "CREATE DATABASE x TEMPLATE missing": "3D000",
        "CREATE DATABASE x TEMPLATE argosy": "0A000",
        "CREATE DATABASE x ENCODING 'LATIN1'": "0A000",
        "CREATE DATABASE x LOCALE 'en_US.UTF-8'": "0A000",
        "CREATE DATABASE x CONNECTION LIMIT 0": "0A000",
        "DROP DATABASE IF EXISTS argosy": "42809",
        "DROP DATABASE postgres": "42809",
        "DROP DATABASE shop": "55006",
        "SELECT 1; CREATE DATABASE x": "25001",
    }.items():
        assert (text, shop.error(text).state) == (text, state)
    shop("SET default_transaction_read_only = on")
    assert shop.error("DROP DATABASE plain").state == "25006"


@pytest.mark.parametrize("form", ["CONNECTION LIMIT 5", "SET TABLESPACE x", "REFRESH COLLATION VERSION"])
def test_unsupported_alter_database_names_the_supported_forms(pg, form):
    error = pg.error(f"ALTER DATABASE argosy {form}")
    assert (error.state, error.message) == ("0A000", "this form of ALTER DATABASE is not supported")
    assert "OWNER TO" in error.hint
