"""URLs, pooling and cursors."""

import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import sqlalchemy as sa

import argosy
from argosy.sqlalchemy.dialect import connect_arguments

SERIES = sa.text("SELECT n FROM generate_series(1, 3000) AS s (n)")


@pytest.mark.parametrize(
    ("url", "dsn", "options"),
    [
        ("argosy://", ":memory:", {}),
        ("argosy:///:memory:?autocommit=true", ":memory:", {"autocommit": True}),
        ("argosy:///a:b?shared=1&timeout=2.5", Path("a:b").absolute(), {"shared": True, "timeout": 2.5}),
        ("argosy:////var/db", Path("/var/db"), {}),
        ("argosy://a/?tls_dir=/tls&reads=nearest", ["a:4480"], {"tls_dir": Path("/tls"), "reads": "nearest"}),
        ("argosy://[::1]:1?host=b:2,c:3&host=d:4", ["[::1]:1", "b:2", "c:3", "d:4"], {}),
    ],
)
def test_a_url_becomes_a_dsn_and_options(url, dsn, options):
    assert connect_arguments(sa.make_url(url)) == (dsn, options)


@pytest.mark.parametrize(
    ("url", "message"),
    [
        ("argosy://me:secret@a:1", "no user name"),
        ("argosy://data/shop", "three slashes"),
        ("argosy://:4480", "no host"),
        ("argosy://?share=1", "unknown URL option 'share'"),
        ("argosy://?timeout=soon", "number of seconds"),
        ("argosy://?timeout=1&timeout=2", "give it once"),
    ],
)
def test_a_wrong_url_is_refused(url, message):
    with pytest.raises(sa.exc.ArgumentError, match=message):
        sa.create_engine(url)


def test_threads_share_an_engines_memory_until_it_is_disposed(engine):
    with engine.begin() as writer, ThreadPoolExecutor(1) as pool:
        writer.exec_driver_sql("CREATE TABLE t (a INTEGER)")
        assert not pool.submit(lambda: sa.inspect(engine).has_table("t")).result()
        writer.commit()
        assert pool.submit(lambda: sa.inspect(engine).has_table("t")).result()
        database = writer.connection.dbapi_connection._database
    engine.dispose()
    with pytest.raises(argosy.ArgosyError):
        database.get("key")
    assert not sa.inspect(engine).has_table("t")


def test_rows_outlive_a_commit(engine):
    with engine.connect() as connection:
        fetched, streamed = connection.execute(SERIES), connection.execute(SERIES.execution_options(yield_per=10))
        assert streamed.fetchone() == (1,)
        connection.commit()
        assert len(fetched.all()) == 3000
        assert len(streamed.all()) == 2999


@pytest.mark.parametrize("pre_ping", [False, True])
def test_the_pool_replaces_connections_whose_node_has_stopped(tmp_path, pre_ping):
    engine = sa.create_engine(f"argosy:///{tmp_path}/data", pool_pre_ping=pre_ping)
    with engine.begin() as connection:
        connection.exec_driver_sql("CREATE TABLE t (a INTEGER)")
        database = connection.connection.dbapi_connection._database
    database.close()
    if not pre_ping:
        with pytest.raises(sa.exc.DBAPIError) as raised:
            sa.inspect(engine).has_table("t")
        assert raised.value.connection_invalidated
    assert sa.inspect(engine).has_table("t")
    with engine.connect() as connection:
        assert not connection.connection.dbapi_connection.in_transaction
    engine.dispose()


def test_a_client_of_a_cluster_with_autocommit(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = f"127.0.0.1:{listener.getsockname()[1]}"
    with argosy.open(tmp_path / "data", listen=address):
        engine = sa.create_engine(f"argosy://{address}", isolation_level="AUTOCOMMIT")
        with engine.connect() as connection:
            connection.exec_driver_sql("CREATE TABLE t (a INTEGER)")
        assert sa.inspect(engine).get_table_names() == ["t"]
        engine.dispose()
