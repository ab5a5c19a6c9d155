"""Placement rules, as the scheduler and its reports see them.

- `span_map`: the rules that cover each key, and the policy that results from them.
- `reports`: the plan and the progress of a rule, and what the nodes lack to meet it.
"""
