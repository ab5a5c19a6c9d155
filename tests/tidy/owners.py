"""The modules that may import each third-party library and each system module.

A pattern is a path, with `*` as a wildcard. A new dependency must be added to this table. Standard modules that have no
effect outside the process may be imported anywhere.
"""

COMMAND_LINE = ("argosy/cli/*", "bench/*")
GATEWAY = "argosy/gateway/*"
SHELL = "sql_lite_frontend/shell/*"

OWNERS: dict[str, tuple[str, ...]] = {
    # third party
    "lmdb": (
        "node/storage/disk/lmdb_environment.py",
        "node/storage/integrity/repair.py",
        "node/storage/log/store.py",
        "node/storage/state/format.py",
        "node/storage/state/writer_process.py",
        "bench/scenarios/local/embedded.py",
    ),
    "cbor2": ("node/base/codec.py",),
    "msgspec": ("node/base/codec.py", "sql_lite_frontend/shell/transfer/reading/json_reader.py"),
    "trio": (
        "node/drivers/*",
        "argosy/runtime/aio/trio.py",
        "argosy/testing/trio_cluster.py",
        GATEWAY,
        *COMMAND_LINE,
    ),
    "cryptography": ("node/transport/tls.py", "node/transport/certificates.py"),
    "sortedcontainers": ("node/*", "ranges/*", "txn/*", "sql_lite_frontend/storage/*", "argosy/testing/*"),
    "structlog": ("argosy/gateway/base/log.py",),
    "hypercorn": (GATEWAY,),
    "click": COMMAND_LINE,
    "rich": (*COMMAND_LINE, SHELL),
    "prompt_toolkit": (SHELL,),
    "sqlglot": (
        "sql_lite_frontend/parser/parser.py",
        "sql_lite_frontend/parser/conversion.py",
        "sql_lite_frontend/parser/dialect/*",
    ),
    "airportsdata": ("bench/*",),
    "mypy_extensions": ("node/*", "ranges/*", "txn/*"),
    "setuptools": ("argosy/building/*",),
    "mypyc": ("argosy/building/*",),
    "matplotlib": ("bench/suite/plots/*", "bench/suite/section.py"),
    "pytest": ("argosy/plugin.py",),
    # sockets
    "socket": (
        "node/transport/transport.py",
        "node/transport/sockets.py",
        "node/transport/local_socket.py",
        "node/storage/state/export_client.py",
        "node/storage/state/snapshot_export.py",
        "argosy/cli/dev/layout.py",
        GATEWAY,
        "argosy/api/coordination/recipes/checks.py",
        "bench/*",
    ),
    "select": ("node/storage/state/writer_client.py", "bench/harness/wire/load_generator.py"),
    "selectors": ("node/transport/transport.py", "node/transport/sockets.py", "bench/*"),
    "http": ("argosy/api/coordination/recipes/checks.py", "bench/*"),
    "ssl": ("node/transport/tls.py",),
    # threads and processes
    "threading": (
        "node/storage/log/store.py",
        "node/base/fork.py",
        "node/base/interrupts.py",
        "node/transport/resolver.py",
        "node/drivers/*",
        "argosy/runtime/remote.py",
        "argosy/dbapi/lock.py",
        "argosy/dbapi/directories.py",
        "argosy/runtime/handles/*",
        "argosy/runtime/shared/standby.py",
        "argosy/cli/dev/node.py",
        "argosy/gateway/process/supervisor.py",
        "argosy/cli/support/supervised.py",
        "argosy/api/coordination/recipes/checks.py",
        SHELL,
        "bench/*",
    ),
    "queue": (
        "node/storage/log/store.py",
        "node/transport/resolver.py",
        "node/drivers/*",
        "argosy/testing/sim/real_log_store.py",
    ),
    "multiprocessing": (),
    "concurrent": (),
    "asyncio": ("node/drivers/asyncio.py", "argosy/runtime/aio/asyncio.py", "bench/*"),
    "subprocess": (
        "node/storage/state/export_client.py",
        "node/base/child_process.py",
        "argosy/cli/dev/supervisor.py",
        "argosy/gateway/process/supervisor.py",
        "argosy/cli/support/supervised.py",
        SHELL,
        "bench/*",
    ),
    "signal": (
        "node/base/child_process.py",
        "node/storage/state/writer_process.py",
        "node/base/interrupts.py",
        "argosy/testing/sim/real_state_store.py",
        "argosy/gateway/process/child.py",
        SHELL,
        *COMMAND_LINE,
    ),
    # time and randomness
    "time": ("node/base/clock.py", "bench/*"),
    "datetime": (
        "bench/scenarios/local/tpch/*",
        "node/base/clock.py",
        "sql_lite_frontend/base/*",
        "sql_lite_frontend/functions/*",
        "sql_lite_frontend/executor/spill/codec.py",
        "sql_lite_frontend/storage/key_encoding.py",
        "argosy/dbapi/types.py",
        SHELL,
    ),
    "random": (
        "argosy/runtime/local_node.py",
        "argosy/runtime/embedded.py",
        "argosy/runtime/remote.py",
        "argosy/testing/*",
        "bench/*",
    ),
    "secrets": (),
    "uuid": (  # only the type; none of these modules calls its generators
        "argosy/api/mapping/keys.py",
        "sql_lite_frontend/base/values.py",
        "sql_lite_frontend/functions/environment.py",
        "sql_lite_frontend/storage/*_encoding.py",
        "sql_lite_frontend/executor/spill/codec.py",
    ),
    # modules that can execute data as code, and another database
    "pickle": (),
    "shelve": (),
    "marshal": (),
    "sqlite3": ("bench/*",),
}
