"""Admission control, which delays or rejects requests before they can overload a node.

- `requests`: bounds the client requests that a node works on at one time.
- `deferred`: lets the senders of long queries and bulk writes take turns.
- `disk`: paces or refuses commands while the disks of a group's voters are nearly full.
"""
