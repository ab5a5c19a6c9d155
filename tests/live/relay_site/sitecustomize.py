"""Gives a cluster of any size timestamp relays. A node that has relayed timestamps creates RELAY_FOLDER/<its id>."""

import os
import sys
from pathlib import Path

if "start" in sys.orig_argv:
    from argosy.ranges.placement.controller.timestamp_relay import TimestampRelay
    from argosy.ranges.placement.scheduler.relays import DEFAULT_RELAY_LIMITS

    object.__setattr__(DEFAULT_RELAY_LIMITS, "direct_nodes", 0)
    reply = TimestampRelay._reply

    def record_and_reply(self, request, count, batch_answered, first_ts):
        if first_ts is not None:
            Path(os.environ["RELAY_FOLDER"], str(self._store().identity.node)).touch()
        reply(self, request, count, batch_answered, first_ts)

    TimestampRelay._reply = record_and_reply
