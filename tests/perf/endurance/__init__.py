"""A steady load on data of constant size for many retention periods, which shows whether any cost grows with age.

- `clients`: the updates, the queue table and the scans, each of which verifies what it reads.
- `maintenance`: the backups and the rolling restart.
- `samples`: the figures of each interval, and their summary by fifths.
- `plot`: the plot of those figures.
- `run`: the cluster, the threads and the result.
"""
