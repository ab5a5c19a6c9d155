"""Routing of requests to the leaders of ranges, used by both clients and nodes.

- `range_cache`: cached descriptors, leaders and node addresses.
- `router`: sending with retries, which repairs the cache from routing errors.
- `retry`: the choice of the next replica, timeouts and backoff.
- `fanout`: work on many keys or spans, in bounded batches and in several ranges at once.
"""
