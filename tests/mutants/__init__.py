"""Mutation testing of the simulator, which must detect each of a list of injected bugs.

    python -m tests.mutants                     run all mutants on all cores, and print a table of results
    python -m tests.mutants --part raft         run one list
    python -m tests.mutants --only votes-twice-in-a-term --seeds 20

A mutant is a small patch to one file that breaks one rule. It is applied to a copy of the source. A fixed sequence of
seeds then runs there, with every workload that can reach the bug, until a checker or an assertion fails.
A surviving mutant shows that the simulator lacks a fault or a checker.

    __main__.py   the command line
    directed.py   the run of a directed test, for a bug that few seeds reach
    mutant.py     the format of the lists (*.txt), and the code that applies a patch
    scenarios.py  the scenarios that a mutant can name
    sweep.py      the loop over seeds, which runs in the patched copy
"""
