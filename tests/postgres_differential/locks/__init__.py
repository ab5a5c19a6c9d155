"""Compares concurrent connections at READ COMMITTED on PostgreSQL and on a simulated cluster.

connections.py  connections to PostgreSQL whose statements may wait
generator.py    one seed's tables and statements
stored_code.py  the same with stored code that waits, and with schema changes
layouts.py      the ranges and leaders of Argosy's cluster
lockstep.py     runs those on both databases, up to the first difference
differences.py  the documented differences
"""
