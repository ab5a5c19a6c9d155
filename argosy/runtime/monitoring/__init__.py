"""A node's side of monitoring. It answers the queries from which gateways make metrics, health checks and the console.

- `messages`: the queries and their replies.
- `endpoint`: the handler that every node registers, and the node's recent events.
- `collector`: reads the node's counters and health. It is loaded by the first query.
- `catch_up`: checks whether a restarted node has what it missed.
- `meter`: counts and times requests.
- `summaries`: the garbage and the newest write of each range, for the console and the command line.
- `activity`: the sessions and statements of all gateways, for the console and the command line.
"""
