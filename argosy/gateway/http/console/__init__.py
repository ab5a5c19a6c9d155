"""The read-only web console. One task polls the cluster, and all viewers get the documents that it has prepared.

- `pages`: the routes, and the Content-Security-Policy.
- `feed`: the task that polls, and its latest documents.
- `lookups`: the range of a key, and the times of a range's timestamps, on request.
- `documents`: the JSON of the status, the nodes and the ranges.
- `activity`: the document of the sessions and statements.
- `series`: throughput and latency over time, from the nodes' counters.
- `events`: the nodes' recent events, merged into one list.
- `static/`: the pages and their scripts, which browsers run as they are.
"""
