"""Traces of a program's operations. `node/protocol/recorder.py` has the part that clients share with nodes.

- `trace`: `Trace`, the result of `db.trace()`.
- `recording`: the client's recorder, which knows the time of the program and of aborted attempts.
- `waterfall`: the text of a trace.
- `spans`: its export to OpenTelemetry.
"""
