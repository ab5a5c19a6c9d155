"""Teams, which give each node few partners. A node's partners are the nodes with which it shares ranges.

Balancing and gathering keep the replicas of a range within one team. A repair ignores the team of the remaining voters,
so that all other nodes receive a share.

A leadership can move only within its range's team, so nodes in different teams can differ by more leaders than
balancing otherwise tolerates. Earlier goals can also require ranges across teams. If one of three zones has a node more
than the others, for example, balance makes two nodes of that zone take ranges from all teams.

- `formation`: the division of the nodes into teams.
- `steps`: the replacements that take a range into a team.
- `rule`: the rule that gathers the ranges which lie across teams.
"""
