"""Every constant of floor 2's rows and leader memory, with its unit in its name.

Owns numbers only. Does not own floor 1's (node/base/config.py) nor floor 3's (txn/protocol/config.py).
Read next: ranges/base/keys.py.
"""

from typing import Final

from argosy.node.base.config import ENTRY_BYTES_MAX

KEY_BYTES_MAX: Final = 400  # a user key, escaped, without its space byte and end mark
KEY_BYTES_LMDB_MAX: Final = 511
ROW_OVERHEAD_BYTES: Final = 1 + 2 + 18  # space byte, end mark, longest tail (a verdict's or a bar's)
TXN_ID_BYTES: Final = 16
VALUE_BYTES_MAX: Final = 1 << 20

SCAN_ROWS_MAX: Final = 4_096  # rows of one reply
SCAN_BYTES_MAX: Final = 1 << 20  # keys and values of one reply; a single larger row travels alone
SCAN_KEYS_VISITED_MAX: Final = 8_192  # keys looked at for one reply, deleted ones too
READ_KEYS_MAX: Final = 4_096  # keys of one message
READ_BYTES_MAX: Final = 4 << 20  # of values in its reply, and one more; two always come together

TS_CACHE_KEYS_MAX: Final = 65_536  # keys with a floor of their own, in each of two generations
TS_CACHE_SPANS_MAX: Final = 2_048  # steps of the floor over spans

INTENT_WAIT_SECONDS: Final = 5.0  # how long a request waits for somebody's intent before it begins again
IN_FLIGHT_WAIT_SECONDS: Final = 5.0  # the same for a write that is proposed and not yet applied
TIMESTAMP_RETRY_SECONDS: Final = 0.1  # between two tries of a new leader to get L2's tick

SIZE_PERSIST_STEP_BYTES: Final = 32 << 10  # a size that moved by less is not worth another mark
SPLIT_SCAN_ROWS_MAX: Final = 4_096  # rows that one call may look at to find where to split
SPLIT_CANDIDATES: Final = 64  # places remembered on such a walk
LOAD_SAMPLES_MAX: Final = 1_024  # requests remembered while a range is watched, from all of that time
LOAD_SAMPLES_MIN: Final = 128  # fewer say nothing of where the middle is
LOAD_SAMPLING_SECONDS: Final = 3.0
LOAD_SPLIT_MIN_PERCENT: Final = 25  # of the requests must lie wholly on either side, else a split is of no use

assert KEY_BYTES_MAX + ROW_OVERHEAD_BYTES <= KEY_BYTES_LMDB_MAX, "a row's key must fit where rows are kept"
assert VALUE_BYTES_MAX * 2 < ENTRY_BYTES_MAX, "an entry holds the largest value with room for its key and stamp"
