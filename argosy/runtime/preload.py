"""The loading of what Argosy imports lazily, after which a program survives the replacement of Argosy's files.

A node that listens and a client load that code at their start. Any other node waits, so that a short run never does.
"""

import re
import sys
from collections.abc import Iterator
from contextlib import suppress
from importlib import import_module
from typing import Final

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.imports import REPLACED_MESSAGE, import_tree, is_package_replaced
lazy from argosy.node.drivers.event_loop import EventLoop

SHORT_RUN_SECONDS: Final = 5.0

# A node's code, and the requests that only clients import.
NODE_MODULES: Final = (
    "argosy.runtime.wiring",
    "argosy.ranges.state.unsafe_recovery",
    "argosy.txn.etcd.leased_write",
    "argosy.txn.requests.export",
    "argosy.txn.requests.pin",
    "argosy.txn.requests.skipped",
    "shutil",
    "statistics",
    "subprocess",
)

# These patterns match the modules that stay unloaded until their first use.
_EXTRAS: Final = (
    r"backup|bench|cli|gateway|testing|dbapi\.aio|sql\.shell|txn\.tracing|api\.coordination\.table_watch"
    r"|node\.(base\.version|transport\.(tls|certificates))"
    r"|runtime\.(aio|async_entry|handles\.memory|join|legacy|offline|shared)"
)
_POSTGRES_DIALECT: Final = (
    r"sql\.(postgres|system|executor\.system\.context|functions\.(json_path|pg_library\.(arithmetic|fields|patterns))"
    r"|parser\.pg_query\.scanner|planner\.(pg_rules|routines\.variables|sets\.records)|session\.routines\.interpreter)"
)
_NODE: Final = (
    r"node\.storage|ranges\.(state|placement\.(?!protocol))|txn\.evaluation"
    r"|runtime\.(embedded|local_node|wiring|monitoring\.collector)"
)
_tried: set[str] = set()


def load_node() -> None:
    """Load the node, the key-value API, and Argosy's dialect of SQL if the program uses it."""
    for name in _node_modules():
        _load(name)


def load_client(with_postgres: bool = False) -> None:
    """Load like `load_node`, but without the node."""
    if not is_package_replaced():  # After an upgrade, a further connection needs no more code than the first.
        for name in _pending(_EXTRAS, _NODE, *(() if with_postgres else (_POSTGRES_DIALECT,))):
            _load(name)


def load_sql() -> None:
    """Load SQL at its first use, if the program has already loaded the rest."""
    if _tried:
        load_client()


def load_node_later(loop: EventLoop) -> Coro[None]:
    """Load like `load_node`, but one module in each step. This repeats, because a program can begin to use SQL."""
    is_complete = False
    while True:
        yield Sleep(SHORT_RUN_SECONDS)
        with suppress(ImportError, OSError):  # The next round may find a free descriptor.
            for name in _node_modules():
                with suppress(ModuleNotFoundError):
                    import_module(name)
                yield Sleep(0.0)
            is_complete = True
        if (
            not is_complete and is_package_replaced()
        ):  # The node would lack background work, such as the expiry of keys.
            loop.stop_reason = loop.stop_reason or REPLACED_MESSAGE


def _node_modules() -> Iterator[str]:
    yield from (each for each in NODE_MODULES if each not in sys.modules)
    yield from _pending(_EXTRAS, _POSTGRES_DIALECT)


def _pending(*skipped: str) -> Iterator[str]:
    """Yield the modules that are still to be loaded, including those that the yielded ones turn out to name."""
    if "argosy.sql.session.session" not in sys.modules:
        skipped += (r"sql\b",)
    wanted = re.compile(rf"argosy\.(?!{'|'.join(skipped)})")
    while names := sorted(filter(wanted.match, sys.lazy_modules - _tried)):
        for name in names:
            parent = sys.modules.get(name.rpartition(".")[0])
            if name not in sys.modules and (parent is None or hasattr(parent, "__path__")):  # Others are attributes.
                yield name
            _tried.add(name)


def _load(name: str) -> None:
    with suppress(ModuleNotFoundError):  # It is an attribute of a package, or it needs a missing optional library.
        import_tree(name)
