"""The client's side of writes, from the first request to a definite outcome.

- `run`: the loop of a commit. Start here.
- `plan`: the choice of the validation and of the protocol, as pure functions.
- `prepare`: the checks that the client makes itself, and the assembly of what is sent.
- `commit_set`: the reads and writes that are sent, and their requests.
- `one_phase`, `two_phase`, `large`: the requests of one protocol each.
- `submission`: the outcomes of sending, and the decision between an abort and an unknown outcome.
- `backoff`: the waits and barriers after an aborted round.
- `committer`: the state that the commits of one connection share.
- `autocommit`: the retries of single-key writes, conditional puts and adds.
- `outcome`: the lookup of an unknown outcome from its ticket.
"""
