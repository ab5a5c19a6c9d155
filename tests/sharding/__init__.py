"""The switch that gives a small database the ranges of a large one.

- `layout` chooses the split keys, and recognizes a sharded cluster.
- `sharder` splits ranges and moves leaders through any router, real or simulated.
- `writes` makes a process split ahead of its own writes, and `nodes` applies that to a single node.
- `background` shards a real cluster from outside, while other programs use it.
- `plugin` has pytest's options, and `pool` the tests of which CI repeats a share.
"""
