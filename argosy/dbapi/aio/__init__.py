"""The async form of the driver, for asyncio and trio. It runs on the caller's event loop.

- `connection`: `AsyncConnection` and `AsyncCursor`.
- `databases`: the databases that async connections have opened.
- `lock`: the lock that serializes the calls of tasks.
"""
