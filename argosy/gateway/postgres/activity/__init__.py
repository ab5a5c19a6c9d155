"""The state of a gateway's sessions, and the statistics of their statements. These modules do no I/O.

- `tracker`: the present state of one session, and the measurement of its statements.
- `monitor`: the counters, statistics and log that all sessions of a gateway share.
- `statistics`: the bounded table behind pg_stat_statements.
- `audit`: the lines of one session in the audit log.
- `texts`: the normalized form of a statement, and the part of its text that may be shown.
"""
