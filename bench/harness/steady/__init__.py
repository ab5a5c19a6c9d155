"""A closed-loop load from several processes that runs without a break, and is sampled while it runs.

A load that stops between runs would count its ramp-up and its drain, which matter when latencies are long.

- `load`: `steady_load`, which starts the processes and combines their samples.
- `worker`: one such process.
- `sources`: the clients that a worker can use.
"""
