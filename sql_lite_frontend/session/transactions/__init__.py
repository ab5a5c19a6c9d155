"""The transactions of a session, in both dialects (docs/internals/locks.md#starting-again).

machine.py   the phases of a session, and the steps between them
attempts.py  one transaction: its attempts, its retry loop and its commit
commit.py    the steps before and after a commit
records.py   the records that these work with
"""
