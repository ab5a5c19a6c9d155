"""A closed-loop load from child processes, which runs without a break or in separate runs.

Separate runs leave the machine to a baseline in between. They count the ramp-up and the drain of the load, which matter
when latencies are long.

- `load`: the measurement of both kinds of load.
- `rounds`: alternating runs of several loads, with or without a CPU cap.
- `processes`: the start, control and end of the processes.
- `worker`: one such process.
- `sources`: the clients that a worker can use.
- `libpq`: the clients on PostgreSQL's protocol.
"""
