"""The workloads of the coordination recipes.

- `locks`: a lock, a semaphore and a barrier, with holders that pause and waits that are cancelled.
- `queues`: a work queue with consumers that pause, and unique ids.
- `base`: cancellation, and the end of a run.
"""
