"""Reads of rows that are not verified yet, or not in memory.

- `quick_verify`: shows cheaply that segments are intact.
- `first_pass`: the child process that verifies a large store after a start.
- `clean_stop`: keeps an unchanged store verified across a restart.
- `read_ahead`: requests the pages of scans and huge rows before they are touched.
- `residency`: finds the pages that a lookup or a scan would have to wait for.
- `fetcher`: decides when the disk is read often, and waits for such pages in threads.
"""
