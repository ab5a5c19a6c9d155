"""The execution of statements that call stored functions or fire triggers. The session runs the code itself.

frames.py       the state of such a statement, and what it needs from the session
isolation.py    the operator that hides the writes of stored code from the statement's own reads
writer.py       INSERT, UPDATE and DELETE with triggers
"""
