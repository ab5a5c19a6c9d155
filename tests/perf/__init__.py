"""Measurements that check Argosy itself, on the benchmarks' harness. `python -m tests.perf --help` lists them.

- `cost`: the calls, requests, log entries and syncs of single operations.
- `check`: the simulator's workloads on real nodes.
- `endurance`: rate, memory and disk use over many retention periods.
- `large`: costs that must not grow with the size or the age of a database.
"""
