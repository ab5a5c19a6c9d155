"""Compares concurrent connections at READ COMMITTED on PostgreSQL and on a simulated cluster: `make test-postgres`.

connections.py  connections to PostgreSQL whose statements may wait
generator.py    one seed's tables and statements
lockstep.py     runs those on both databases, up to the first difference
differences.py  the documented differences
"""
