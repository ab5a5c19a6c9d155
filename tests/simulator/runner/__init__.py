"""The run of one seed, and the tools that analyze it.

    simulation.py        `Simulation`: runs a workload on a cluster under faults, and runs all checks
    trace.py             formats the messages and events of a run
    shrink.py            finds a minimal set of faults that reproduces a failure
    coverage.py          counts how often runs reach named branches of the production code
    coverage_points.py   the list of those branches

The command lines are in tests/simulator.
"""
