"""All of a node's code: the wiring, the requests that only clients import, and what functions import to spare clients.

A node loads this with `import_tree`, so it keeps running when its files are replaced or it has no descriptor left.
"""
# ruff: noqa: F401

import argosy.ranges.placement.recovery.quarantine
import argosy.ranges.state.unsafe_recovery
import argosy.runtime.monitoring.collector
import argosy.runtime.wiring
import argosy.txn.etcd.leased_write
import argosy.txn.evaluation.blocks
import argosy.txn.evaluation.stored
import argosy.txn.requests.export
import argosy.txn.requests.pin
import argosy.txn.requests.skipped
