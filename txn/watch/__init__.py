"""Watches: ordered streams of the changes in a span, over any number of ranges.

A watch is a series of reads. Each asks a range's leader for the versions after a timestamp, and gets them together with
a resolved timestamp, at or below which nothing more can commit there. Nothing is logged. The numbered rules W1 to W7
are in `docs/internals/coordination.md#watches`.

Shared:

- `messages`: the requests and replies.
- `limits`: sizes, intervals and counters.

In the client:

- `client`: `KvWatch`, which decides what to ask each range.
- `buffer`: `Batch`, `Change`, the frontier, and the buffer that puts the changes of several ranges in order.
- `hub`: the subscriptions that all watches of one connection share, one per node.

On the node:

- `endpoint`: the registered service, which starts on first use.
- `service`: subscriptions and their waiting requests.
- `evaluation`: the answer to one request.
- `tracker`: the recent versions and the intents of a watched span.
- `span_index`: finds the trackers that contain a key.
"""
