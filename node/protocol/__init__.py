"""The interfaces of the node layer: towards drivers and storage, the layers above, and other processes.

events.py          the events and effects of a store, frame kinds and log records
ports.py           the interfaces of the store, the log store and the state store
state_machine.py   the interface of a replicated state machine
requests.py        the base classes of requests, one for each dispatch path
messages.py        routing replies and admin requests
access.py          the messages and interfaces of access control
denials.py         the reply for a lack of permission, or after an internal error
disk_messages.py   messages about full disks
scrub_messages.py  messages that verify and compare replicas
timing.py          the message that reports the time of a traced request
recorder.py        the recording of a traced operation
versions.py        the supported wire and cluster versions, and the gate for newer requests
tags.py            the tags of all message classes
replica_state.py   the stored format of replica states and tombstones
"""
