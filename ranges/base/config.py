"""Size limits and timeouts of the range layer."""

from typing import Final

from argosy.node.base.config import ENTRY_BYTES_MAX

KEY_BYTES_MAX: Final = 4_096  # a user key, without its key space byte
LEGACY_KEY_BYTES_MAX: Final = 400  # SQL stores a longer index key in another form. A zero byte counts twice.
TXN_ID_BYTES: Final = 16
VALUE_BYTES_MAX: Final = 16 << 20

SCAN_ROWS_MAX: Final = 4_096  # rows in one reply
SCAN_BYTES_MAX: Final = 1 << 20  # keys and values in one reply; a larger row is returned alone
SCAN_KEYS_VISITED_MAX: Final = 8_192  # keys visited for one reply, including deleted ones
SKIMMED_BYTES_PER_KEY: Final = 2 << 10  # Passing over this many bytes of values takes as long as visiting a key.
READ_KEYS_MAX: Final = 4_096  # keys in one request
# A reply may exceed this many bytes of values by one value.
READ_BYTES_MAX: Final = 4 << 20

# A pin lasts for this many timestamps (rule R5). A later release may raise the number only under a new request.
PIN_TIMESTAMPS: Final = 60_000
TS_CACHE_KEYS_MAX: Final = 65_536  # keys in each of the two generations of the timestamp cache
TS_CACHE_SPANS_MAX: Final = 2_048  # span boundaries in the timestamp cache
OWED_KEYS_MAX: Final = 16_384  # keys that are owed an entry there, before one span replaces them (rule R8)
# After a write has had to wait for owed entries, the range's gets take timestamps for this long. Nothing more is owed
# meanwhile, so gets cannot starve the write. Safety does not depend on this.
GETS_DIVERTED_SECONDS: Final = 0.25
GETS_DIVERTED_SECONDS_MAX: Final = 4.0  # the same with a slow oracle; no request for a timestamp lasts longer

INTENT_WAIT_SECONDS: Final = 5.0  # how long a request waits for an intent before it is evaluated again
IN_FLIGHT_WAIT_SECONDS: Final = 5.0  # the same for a write that is proposed but not yet applied
TIMESTAMP_RETRY_SECONDS: Final = 0.1  # between a new leader's attempts to fetch its low-water mark

SPLIT_SCAN_ROWS_MAX: Final = 4_096  # rows visited in one step of the search for a split key
SPLIT_CANDIDATES: Final = 64  # candidate keys remembered during that search
LOAD_SAMPLES_MAX: Final = 4_096  # size of the request sample for a load split
LOAD_SAMPLES_MIN: Final = 128  # fewer samples are too few to choose a split key
LOAD_SAMPLING_SECONDS: Final = 3.0
LOAD_SAMPLING_SECONDS_MAX: Final = 9.0  # for a range whose requests are few and costly
# A load split is only useful if at least this share of the requests lies entirely on each side.
LOAD_SPLIT_MIN_PERCENT: Final = 25
LOAD_SPLIT_PARTS_MAX: Final = 16

# The estimated CPU cost of requests, for balancing by load. The unit is the cost of scanning one key.
REQUEST_WORK: Final = 15  # for the leader to receive and answer any request
EMPTY_RANGE_BYTES: Final = 4_096  # A scan that passes through a smaller range is no load, so that the range can merge.
WORK_PER_GET: Final = REQUEST_WORK + 1
COMMAND_WORK: Final = 8  # for each replica to log a command
ROW_WORK: Final = 4  # for each replica to write a row
COMMAND_BYTES_PER_WORK: Final = 256

assert VALUE_BYTES_MAX + (6 << 20) < ENTRY_BYTES_MAX, "a log entry must fit the largest value and a primary's key list"
