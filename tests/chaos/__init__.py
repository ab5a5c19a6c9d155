"""Fault injection against real node and client processes: `python -m tests.chaos --help`.

Client processes record every operation. The linearizability and serializability checkers of `argosy.testing` judge
the merged history, and the gaps between successful operations give the outage that each fault caused.
"""
