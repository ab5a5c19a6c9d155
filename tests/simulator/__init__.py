"""Argosy's own tests on the simulator, which derive the faults and the workload from a seed.

    Simulation(seed=8271, workload="bank", seconds=30).run()      # raises Violation if a guarantee is broken

A run fails unless, after the last fault, every range accepts a write and every client gets a response within a bounded
simulated time. These packages build on argosy/testing/sim. They are checked by mypy, and each imports only later ones:

    runner/       the run of one seed, with tracing, shrinking and coverage probes
    injectors/    the fault schedule, and the code that injects each fault
    workloads/    client programs that record their histories
    invariants/   checks of the nodes' internal state
    real_files/   nodes on the real log and state stores
    checkers/     checks of the clients' histories

self_tests/ tests those packages. The other files are directed tests, their scenarios, and the command lines that
docs/internals/testing.md describes.
"""
