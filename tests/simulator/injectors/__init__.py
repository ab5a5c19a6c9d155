"""Fault injection for the simulator.

    schedule.py     derives the list of faults from the seed, before the run
    nemesis.py      injects each fault at its time, and heals the cluster at the end
    context.py      `FaultContext`, the argument of every injector
    node.py         crashes, pauses, clock drift, lost disks and new nodes
    network.py      partitions, slow links, and dropped, duplicated or reordered frames
    disk.py         slow, stalled, full, failing and corrupt disks
    rules.py        random placement rules
    zones.py        the loss and the isolation of a whole zone or region
    admin.py        splits, merges, moves, garbage collection and drains, which are scheduled like faults

An injector returns a description for the trace, or "" if it found no target. The names in the `FAULTS` tables, their
order and their weights determine the schedule of every seed.
"""
