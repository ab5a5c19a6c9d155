"""A systematic search of the real code's schedules, within the bounds that docs/internals/testing.md states.

__main__.py     the command line
stage.py        the calm cluster from which every schedule starts
scripts.py      the transactions of a scenario, and their history
departures.py   the ways to depart from a calm run, and the choice of those worth trying
play.py         one run of a scenario, with its controls and its checks
plain.py        the scenarios for commits without locks
locked.py       the scenarios for commits with locks, and for the end of a commit
narrow.py       the scenarios that allow departures only around one race
adding.py       the scenarios for adds, their refusals and their late attempts
shapes.py       the generated scenarios, for every shape of a transaction and every rival
forking.py      the runs of schedules in forked processes
campaign.py     the resumable search with two departures
raft_states.py  the search of all states of three Raft cores
raft_bounds.py  the starting states and the inputs of that search
raft_support.py support between its nodes, without a clock
"""
