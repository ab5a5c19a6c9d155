"""The Raft core: one ordered log, held by several replicas, that survives the loss of a minority.

This is the algorithm of Ongaro and Ousterhout. Citations of the "paper" refer to "In Search of an Understandable
Consensus Algorithm (Extended Version)", and those of the "thesis" to "Consensus: Bridging Theory and Practice". The
core adds leader leases (rules P1 to P8), quiescence (Z1 to Z9) and steady groups (Z10 to Z12). All three are based on
support between nodes, and docs/internals/replication.md states their rules. The core is sans-IO and needs only the
standard library: it has no socket, disk, clock or random source of its own.

Data flow
---------
The store passes in inputs and messages, and then takes the output. No call blocks.

    Tick, Propose, ReadIndex, ...             a message from another replica
                  |                                         |
          Raft.step(event)                          Raft.receive(row)
                  |                                         |
                  |                           support check, then term check
                  +------ follower, candidate, leader ------+
                                      |
    Raft.take_output()      the log change  -> log store     -> Raft.persisted_to(term, index)
                            rows            -> sent at once
                            held rows       -> sent when the log write is durable
                            rare work       -> reads and snapshots
    Raft.take_committed()   entries         -> state machine -> Raft.applied_to(index)

- Write: the leader appends a proposal and sends an Append at once. Each follower replies after its disk write. The
  entry commits when a majority holds it durably. The commit index reaches the followers with the next Append or
  heartbeat. When small commands arrive one by one, a follower defers the commit index and applies several together.
- Read: the leader answers locally until `lease_until`. Without a lease it runs a ReadIndex round, in which a quorum
  answers a numbered heartbeat.
- Steady group: a leader under a lease and its followers end their timers. The store then calls `on_pass` in place of
  ticks (rules Z10 to Z12).
- Idle group: the leader quiesces the group after `idle_seconds`. The group then has no messages and no timers, and
  keeps its lease.

Modules
-------
    core.py         the `Raft` class, dispatch, and the support and term checks (paper 5.1; thesis 4.2.2, 4.2.3)
    messages.py     messages, inputs and outputs
    rows.py         the form in which messages enter and leave the core, and cross the network
    config.py       settings
    follower.py     handling of appends, heartbeats and snapshots (paper 5.3, 7)
    candidate.py    pre-vote and elections (paper 5.2, 5.4.1; thesis 9.6)
    leader.py       replication, commit, membership changes, transfer (paper 5.3, 5.4.2, 6; thesis 3.10, 4.1, 10.2.1)
    leader_tick.py  the periodic checks that make a leader step down
    progress.py     the leader's state for its term and for each follower
    log.py          the in-memory log (paper 5.3)
    membership.py   configurations and their encoding (paper 6)
    quorum.py       majorities of simple and joint configurations
    read_index.py   the queue of ReadIndex requests (thesis 6.4)
    lease.py        the support table, fortification and the lease
    quiescence.py   ending the timers of steady and idle groups, and waking them

tests/node/raft/test_paper.py tests the cited claims, and tests/node/raft/scripts holds scenario scripts.
tests/explore/raft_states.py searches all states of three cores within small bounds, with leases and pre-votes.

Invariants
----------
1. A replica votes once per term, and the vote and term are durable before the vote is sent. A term has at most one
   leader (paper 5.2, 5.4.1).
2. Two logs that have the same term at an index are equal up to that index (paper 5.3).
3. Only an entry of the leader's own term is committed by counting replicas (paper 5.4.2, figure 8).
4. The commit index never decreases, and a committed entry is never overwritten.
5. An entry is handed out for applying only when it is committed and durable in the local log store.
6. A leader sends its followers only a commit index that it has applied itself (rule M2).
7. A leader counts only the durable part of its own log. A sole voter sends nothing in a new term until its first entry
   of that term is durable.
8. next > match for every follower, whatever hint the follower gives.
9. The active configuration is the last one in the log, committed or not. Changes happen one at a time, and only after
   an entry of the leader's term is committed. A joint configuration needs a majority of both voter sets for elections,
   commits, reads and leases. The leader leaves it automatically.
10. A read token is either answered once, by a round that started after the token arrived, or dropped.
11. Fortification survives a change of term (rule P3). A lease counts a voter only while its acknowledgement and its
    node's latest grant carry the same support epoch (rules P2 and P4).

Duties of the store
-------------------
- Set `now` before each input, to a time read after the input arrived. Step a Tick when `deadline` is reached. A
  quiesced leader has no deadline, so also step a Tick when a member node's support for this node expires (rule Z6).
- Call `on_pass` once in each heartbeat interval for every leader that is steady and not quiesced (rule Z12).
- Write the records of a group in order, and call `persisted_to` with the last entry of each record.
- Send held rows only when everything given to the log store before them is durable.
- Deliver a SnapshotOffer only when all its rows have arrived, and SnapshotApplied only when they are durable. After a
  crash between the state write and the log write, restart the log at the snapshot's position, unless the log holds that
  exact entry.
- Share one up-to-date `SupportTable` among the cores, and step SupportGranted and SupportWithdrawn into the groups that
  have a member on that node. Never reuse a support epoch.

Not in the core
---------------
- Support is exchanged between nodes, not groups. node/liveness/support.py grants and withdraws it, reconciles quiesced
  groups, and sets the margins for slow nodes (rules P1, P2, P6 to P8, Z3, Z8, Z9). The core reads the `SupportTable`.
- Follower reads involve the state machine, so they are in node/replica/follower_reads.py.
- A replica that has lost its log has also lost its votes, and must return as a new member.
- The store decides when replication goes in waves (node/waves/pacing.py). The core only defers a follower and lengthens
  the heartbeat interval.
- Witnesses and flexible quorums are not implemented. Flexible quorums would change only quorum.py.
- Recovery from the loss of a majority is an explicit offline operation that rewrites the configuration.
- Batching the heartbeats of many groups into one frame per node is the store's job.
"""
