"""The store, which steps all replicas of a node and routes their requests and messages. It performs no I/O.

- `store`: the `Store` class and the order of work within a step.
- `inbox`: validates received frames and delivers their contents.
- `connections`: registers and forgets connections.
- `access`: identifies the user of a client's request, and checks its permission.
- `audit`: logs admin actions and refusals.
- `dispatcher`: routes a request to a service or a replica, and defers long ones.
- `services`: runs the handlers of requests that need no replica.
- `batcher`: holds commands back, so that they share a log entry.
- `timestamps`: fetches the timestamps of all waiting requests at once.
- `local_reads`: answers the node's own queries under a lease, without a message.
- `page_waits`: sets requests and entries aside while their pages are fetched from the disk.
- `outbox`: collects a step's outgoing messages into frames, and tracks the connections to other nodes.
- `send_gate`: withholds the requests that a node of the previous release may not know.
- `proxy`: reaches a node through a third node.
- `scrub`: verifies stored rows and compares replicas in the background.
"""
