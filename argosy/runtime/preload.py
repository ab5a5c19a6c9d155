"""The modules of a node that a short run imports only when it needs them, including all message classes.

Any other node imports them here, together. It then keeps running when its files are replaced by an upgrade, or when it
has no descriptor left. Add a module with new requests here, unless one of these imports it.
"""
# ruff: noqa: F401

import argosy.node.raftstore.access
import argosy.node.raftstore.inbox
import argosy.node.raftstore.page_waits
import argosy.node.raftstore.scrub
import argosy.node.replica.admin
import argosy.node.replica.snapshots
import argosy.node.storage.integrity.repair
import argosy.node.storage.state.cold.first_pass
import argosy.node.storage.state.cold.residency
import argosy.node.storage.state.snapshot_export
import argosy.node.transport.connection
import argosy.node.transport.descriptor_limits
import argosy.node.transport.input_budget
import argosy.node.waves.pacing
import argosy.ranges.placement.catalog.restore
import argosy.ranges.placement.catalog.rules
import argosy.ranges.placement.recovery.quarantine
import argosy.ranges.state.footprints
import argosy.ranges.state.unsafe_recovery
import argosy.runtime.services
import argosy.runtime.wiring
import argosy.txn.client.commit.autocommit
import argosy.txn.client.reads.snapshot_time
import argosy.txn.client.retries.hints
import argosy.txn.client.retries.loop
import argosy.txn.etcd.leased_write
import argosy.txn.gc.survey
import argosy.txn.leases.cleanup
import argosy.txn.leases.naming.conversion
import argosy.txn.leases.naming.ending
import argosy.txn.leases.requests
import argosy.txn.requests.etcd
import argosy.txn.requests.export
import argosy.txn.requests.locked_commit
import argosy.txn.requests.pin
import argosy.txn.requests.sample
import argosy.txn.requests.skipped
import argosy.txn.sequences.windows
