"""The async API on real sockets and disks, under asyncio or trio. Neither library is imported unless it is running.

- `lifetime`: opening and closing of an embedded node or a connection.
- `runner`: the execution of the callers' coroutines, and their failure when the database stops.
- `host`: the interface to the program's event loop, which is all that differs between the libraries.
- `asyncio`, `trio`: its two implementations.
"""
