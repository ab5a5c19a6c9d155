"""Teams, which give each node few partners. `docs/internals/placement.md` states the rules (TM1 to TM6).

- `formation`: the division of the nodes into teams.
- `steps`: the replacements that take a range into a team.
- `rule`: the rule that gathers the ranges which lie across teams.
"""
