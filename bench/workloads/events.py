"""A table of events, whose serial key and time index both rise with every insert."""

from argosy.bench.workloads.keys import VALUE_BYTES

BUCKETS = 16
DEFINITIONS = (
    f"CREATE TABLE events (id bigserial PRIMARY KEY WITH (bucket_count = {BUCKETS}), "
    "at timestamptz NOT NULL DEFAULT now(), body text)",
    f"CREATE INDEX events_by_time ON events (at) WITH (bucket_count = {BUCKETS})",
)
INSERT = "INSERT INTO events (body) VALUES ($1)"
BODY = "x" * VALUE_BYTES
# The first count reads the rows, and the second can use the index.
COUNTS = "SELECT (SELECT count(body) FROM events), (SELECT count(*) FROM events WHERE at > '2000-01-01')"
