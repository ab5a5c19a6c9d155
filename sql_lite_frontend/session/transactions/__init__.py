"""The transactions of a session, in both dialects.

machine.py   the state machine, and the loop that runs a statement
records.py   its phases, and the records that it works with
commit.py    the steps before and after a commit
"""
