"""Drivers, which feed events to a store and perform its effects. They share one loop and differ in how they wait.

event_loop.py  one iteration: collect network and disk events, step the store, perform its effects
trio.py        runs the loop in a trio task, for server nodes and the async API
trio_client.py runs a client's connection in trio tasks
asyncio.py     runs the loop in asyncio callbacks, for the async API
blocking.py    runs the loop in the calling threads, and in a daemon thread between calls
gc_tuning.py   tunes Python's garbage collector and malloc for a node's process
"""
