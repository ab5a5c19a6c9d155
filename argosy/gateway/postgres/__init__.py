"""`--pg-listen`: version 3.0 of PostgreSQL's protocol, in front of `argosy.sql.postgres`.

The drivers, under trio:

- `server`: accepts connections, and holds what they share.
- `connection`: one logged-in client, with its timers and its cancellation.
- `login`: the startup of a connection, up to the proof of its password by SCRAM-SHA-256.
- `siblings`: shares the connections and the cancel requests with the machine's other workers.
- `preemption`: the turns of long statements, and pauses inside planning and slow expressions.
- `slow_matches`: the child processes for slow patterns of Argosy's dialect.
- `housekeeping`: returns memory to the system when the process is idle.

The logic, without I/O:

- `backend`: the state of a connection. It answers messages, and repeats them after a conflict.
- `pipeline`: the executions of an INSERT that have arrived together, and can run as one.
- `shares`: the order in which users and their connections get their turns.
- `activity`: the sessions' states, the statistics of their statements, and the log of slow ones.
- `databases`: the database and the stored settings that a login gets.
- `roles`: the limits that a user's SQL role puts on its logins and its plans.
- `formats`: the parameters and rows of a statement, as text or binary.
- `framing`: cuts the input into messages, within the limits on memory.
- `frontend_messages`, `backend_messages`: the contents of the messages from and to the client.
"""
