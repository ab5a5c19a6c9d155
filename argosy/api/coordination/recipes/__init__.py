"""The public objects of the coordination recipes, sync and async. Their logic is in `txn/recipes/`.

- `locks`: locks, semaphores, and the terms of elected leaders.
- `elections`: campaigning and observing.
- `barriers`: barriers.
- `queues`: work queues and their items.
- `services`: the registration of a service instance.
- `checks`: the HTTP and TCP health checks, which are the only I/O here.
- `calls`: calls that clean up after an interruption or a cancellation.
"""
