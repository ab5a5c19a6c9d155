"""Two-phase commit and intent resolution.

- `coordinator`: the service that commits a multi-range transaction.
- `commit_state`: the coordinator's state for one commit.
- `dependencies`: the checks of locked keys that go with the prewrites, or precede them.
- `chunk_buffer`: reassembly of commits that are too large for one message.
- `ending`: the message that tells a node of a commit, and the resolutions that follow from it.
- `intent_resolver`: resolution of intents, including recovery after a coordinator has failed.
- `large_resolver`: pushes of large transactions, and the resolution of their intents.
"""
