"""The events and warnings that `argosy start` logs. argosy/gateway/base/log.py formats the lines.

event_log.py       the names and the rate limit of cluster events
event_observer.py  joins, splits, merges, moves and leadership changes as such events
monitors.py        warnings about the node's health, its peers and its certificates
"""
