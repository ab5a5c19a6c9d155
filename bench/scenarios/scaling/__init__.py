"""Benchmarks of throughput and cost by cluster size.

- `request_cost`: the CPU cost of a request, on nodes that share the cores freely.
"""
