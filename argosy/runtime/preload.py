"""The loading of the modules that no import statement at the top of a file names.

No thread may import while it holds a driver's lock (node/base/imports.py), so each function here runs before that.
"""

from typing import Final

from argosy.node.base.imports import import_tree, resolve_lazy_imports

# A node's code, and the requests that only clients import.
NODE_MODULES: Final = (
    "argosy.runtime.wiring",
    "argosy.ranges.state.unsafe_recovery",
    "argosy.txn.etcd.leased_write",
    "argosy.txn.evaluation.stored",
    "argosy.txn.requests.export",
    "argosy.txn.requests.pin",
    "argosy.txn.requests.skipped",
)


def load_node() -> None:
    """Load all that a node can run by itself, or for a process that attaches to it."""
    for name in NODE_MODULES:
        import_tree(name)
    resolve_lazy_imports()


def load_programs() -> None:
    """Let this process's node run the filters and aggregates of SQL. Otherwise its clients read the rows instead."""
    import_tree("argosy.sql.pushdown.evaluation")
