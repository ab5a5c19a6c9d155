"""The scheduler, which derives operators from a view of the cluster without doing any I/O.

- `goals`: the order of the goals, and the reasons for operators.
- `budget`: the limit on concurrent operators.
- `policy`: the scheduling rules and their order.
- `replica_balance`: the rules that make room, and even out bytes and replicas.
- `nodes`: the condition of each node.
- `obstacles`: the changes that are needed and impossible, and warnings about room.
- `rules`: the placement rules of each key, and the reports on them.
- `load`: balancing by load.
- `teams`: the sets of nodes within which ranges keep their replicas.
- `operators`: the changes that the scheduler can request.
- `cluster_view`: the scheduler's input, which is updated incrementally.
- `topology`: the nodes' failure domains, and the measure of a group's spread over them.
- `range_info`: the view's record of one group.
- `placement_index`: groups indexed by the nodes of their voters, learners and leader.
- `merge_candidates`: adjacent small ranges, ordered by idle time.
- `projection`: the view during one scheduling round, with the operators chosen so far counted as done.
- `decommission_plan`: a dry run of a drain or decommission.
- `relays`: the choice of timestamp relays.
- `health`: status reports and route lookups.
- `survival`: the widest failure that the cluster survives.
- `connectivity`: detection of broken links between running nodes.
"""
