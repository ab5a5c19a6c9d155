"""The table of message tags.

A tag is the first element of an encoded message, in Raft logs and on the wire. To add a message, add a constant that is
named after its class, with a number above all others. Never change a number or use it again, even after its message has
been removed, because old logs may still hold it.

The messages of all layers are listed here so that no two can get the same number.
"""

from typing import Final


class Tag:
    """The tag of each message class, grouped by the module that defines the class."""

    # node/protocol/messages.py
    DONE: Final = 16
    REFUSED: Final = 17
    NOT_LEADER: Final = 18
    GROUP_NOT_FOUND: Final = 19
    BUSY: Final = 20
    CHANGE_MEMBERS: Final = 24
    TRANSFER_LEADER: Final = 25
    GET_PROGRESS: Final = 26
    PROGRESS_RESPONSE: Final = 27
    DROP_REPLICA: Final = 28
    GET_DURABLE_STATE: Final = 29
    DURABLE_STATE_RESPONSE: Final = 30
    READ_INDEX_GRANT: Final = 31

    # node/protocol/denials.py
    DENIED: Final = 340

    # node/protocol/access.py
    ACT_AS: Final = 341

    # node/raftstore/proxy.py
    PROXY_REQUEST: Final = 32

    # node/storage/recovery.py
    LOG_REWRITE: Final = 36
    DATA_DIR_CHANGE: Final = 37

    # node/liveness/support.py
    SUPPORT_REQUEST: Final = 40
    SUPPORT_GRANT: Final = 41
    GET_QUIESCED: Final = 42
    QUIESCED_RESPONSE: Final = 43

    # node/protocol/disk_messages.py
    DISK_FULL: Final = 44
    DISK_REPORT: Final = 45

    # node/protocol/scrub_messages.py
    VERIFY_ROWS: Final = 190
    VERIFY_ROWS_RESPONSE: Final = 191
    COMPARE_REPLICAS: Final = 192
    COMPARE_REPLICAS_RESPONSE: Final = 193
    GET_DIGEST: Final = 194
    DIGEST_RESPONSE: Final = 195
    REPORT_COMPARISON: Final = 196

    # ranges/base/descriptor.py
    RANGE_DESCRIPTOR: Final = 64
    REPLICA_DESCRIPTOR: Final = 65

    # ranges/base/messages.py
    HOT_SPOT: Final = 260
    EPOCH_NOT_MATCH: Final = 66
    RANGE_NOT_READY: Final = 67
    INTENT: Final = 69

    # ranges/state/unsafe_recovery.py
    UNSAFE_RECOVER_RANGE: Final = 70

    # ranges/state/split.py
    FIND_LOAD_SPLIT_KEY: Final = 71
    SPLIT: Final = 90
    SPLIT_RESPONSE: Final = 91
    FIND_SIZE_SPLIT_KEY: Final = 92
    SPLIT_KEY_RESPONSE: Final = 93

    # ranges/state/merge.py
    PREPARE_MERGE: Final = 94
    PREPARE_MERGE_RESPONSE: Final = 95
    COMMIT_MERGE: Final = 96
    MERGE_COMMITTED: Final = 97
    ABORT_MERGE: Final = 98
    ROLLBACK_MERGE: Final = 99

    # ranges/placement/protocol/decommission.py
    NODE_SUPERSEDED: Final = 68
    GET_NODE_PLAN: Final = 72
    NODE_PLAN_RESPONSE: Final = 73
    ADMIN_NODE_OPERATION: Final = 74
    GET_DRAIN_PROGRESS: Final = 75
    DRAIN_PROGRESS_RESPONSE: Final = 76
    NODE_REMOVED: Final = 77

    # ranges/placement/protocol/messages.py
    GET_STALE_TIMESTAMP: Final = 78
    STALE_TIMESTAMP_RESPONSE: Final = 79
    GET_TIMESTAMPS: Final = 100
    TIMESTAMPS_RESPONSE: Final = 101
    RELAY_TIMESTAMPS: Final = 830
    GET_ROUTES: Final = 102
    ROUTES_RESPONSE: Final = 103
    JOIN_CLUSTER: Final = 104
    JOIN_RESPONSE: Final = 105
    NODE_HEARTBEAT: Final = 106
    NODE_HEARTBEAT_RESPONSE: Final = 107
    RANGE_REPORT: Final = 108
    RAISE_GC_BOUNDS: Final = 785
    SET_RETENTION: Final = 1_190
    EXTEND_WINDOW: Final = 109
    ALLOCATE_GROUP: Final = 110
    ALLOCATE_GROUP_RESPONSE: Final = 111
    PUT_DESCRIPTORS: Final = 112
    PUT_NODE: Final = 113
    SET_NODE_STATE: Final = 114
    SET_SETTINGS: Final = 115
    CLUSTER_SETTINGS: Final = 116

    # ranges/placement/protocol/access.py
    GRANT: Final = 342
    USER: Final = 343
    ACCESS_RULES: Final = 344
    GET_ACCESS_RULES: Final = 345
    SET_ACCESS_RULES: Final = 346
    ACCESS_RULES_CHANGED: Final = 347

    # ranges/placement/protocol/merge.py
    ADMIN_MERGE: Final = 80
    BEGIN_MERGE: Final = 81
    BEGIN_MERGE_RESPONSE: Final = 82
    END_MERGE: Final = 83

    # ranges/placement/metadata/unsafe_recovery.py
    UNSAFE_RECOVER_CLUSTER: Final = 84

    # ranges/placement/recovery/collect.py
    RECOVERY_REPLICA_INFO: Final = 85
    RECOVERY_CATALOG_INFO: Final = 86
    RECOVERY_NODE_INFO: Final = 87

    # ranges/placement/recovery/plan.py
    GROUP_DECISION: Final = 88
    RECOVERY_PLAN: Final = 89

    # ranges/placement/protocol/admin.py
    LIST_NODES: Final = 117
    LIST_NODES_RESPONSE: Final = 118
    NODE_STATUS: Final = 119
    LIST_RANGES: Final = 120
    LIST_RANGES_RESPONSE: Final = 121
    RANGE_STATUS: Final = 122
    ADMIN_SPLIT: Final = 123
    MOVE_REPLICA: Final = 124
    MOVE_LEADER: Final = 125
    GET_CLUSTER_STATUS: Final = 126
    CLUSTER_STATUS_RESPONSE: Final = 127

    # txn/requests/put.py
    PUT: Final = 128
    PUT_BATCH: Final = 143

    # txn/requests/write.py
    ONE_PHASE_COMMIT: Final = 129
    PREWRITE: Final = 130
    INTENT_BATCH: Final = 881
    PREWRITE_BATCH: Final = 179

    # txn/requests/resolve.py
    ROLLBACK_KEY: Final = 131
    PUT_TXN_RECORD: Final = 132
    RESOLVE_INTENTS: Final = 133

    # txn/requests/gc.py
    RAISE_MIN_START_TS: Final = 134
    RAISE_SAFE_POINT: Final = 135
    COLLECT_GARBAGE: Final = 136
    FIND_GARBAGE: Final = 166
    RAISE_WRITE_FLOOR: Final = 780
    BEGIN_SURVEY: Final = 781
    REMOVE_GARBAGE: Final = 782
    END_SURVEY: Final = 783

    # txn/requests/read.py
    READ_REQUEST: Final = 137
    SCAN_REQUEST: Final = 138
    REFRESH: Final = 139
    CHECK_TXN_STATUS: Final = 140
    QUERY_INTENT: Final = 141
    SCAN_INTENTS: Final = 142

    # txn/requests/count.py
    COUNT_REQUEST: Final = 197

    # txn/requests/versioned.py
    VERSIONED_READ: Final = 202

    # txn/requests/conditional.py
    CONDITIONAL_PUT: Final = 205
    ADD: Final = 206
    CONDITIONAL_BATCH: Final = 209

    # txn/protocol/replies.py
    COMMITTED: Final = 144
    TXN_ABORTED: Final = 145
    LOCKED: Final = 146
    READ_CONFLICT: Final = 147
    TIMESTAMP_PUSHED: Final = 148
    ONE_PHASE_REJECTED: Final = 149
    START_TS_TOO_OLD: Final = 150
    PREWRITE_RESPONSE: Final = 151
    ROLLED_BACK: Final = 152
    ROLLBACK_REFUSED: Final = 153
    TXN_RECORD_RESPONSE: Final = 154
    INTENT_MISSING: Final = 155
    SURVEY_BEGUN: Final = 784
    GC_RESPONSE: Final = 156
    READ_RESPONSE: Final = 157
    SCAN_RESPONSE: Final = 158
    BELOW_SAFE_POINT: Final = 159
    TXN_STATUS_RESPONSE: Final = 160
    QUERY_INTENT_RESPONSE: Final = 161
    SCAN_INTENTS_RESPONSE: Final = 162
    REFRESH_RESUME: Final = 165
    COUNT_RESPONSE: Final = 198
    VERSIONED_RESPONSE: Final = 203
    CONDITION_FAILED: Final = 207
    ADDED: Final = 208

    # txn/requests/follower_read.py
    FOLLOWER_QUERY: Final = 163
    FOLLOWER_READ_INDEX: Final = 164
    FOLLOWER_COUNT: Final = 199
    FOLLOWER_VERSIONED_READ: Final = 204

    # txn/protocol/commit_request.py
    COMMIT_REQUEST: Final = 176
    COMMIT_CHUNK: Final = 177
    AMBIGUOUS_COMMIT: Final = 178
    GET_CONFLICT_KEY: Final = 200
    CONFLICT_KEY_RESPONSE: Final = 201

    # txn/leases/requests.py
    GRANT_LEASE: Final = 220
    KEEP_LEASES_ALIVE: Final = 221
    EXPIRE_LEASES: Final = 222
    LEASE_GRANTED: Final = 223
    LEASE_EXISTS: Final = 224
    LEASE_STATUS: Final = 225
    CHECKPOINT_LEASES: Final = 560
    RESUME_LEASES: Final = 561
    STORE_DEADLINES: Final = 900
    INSPECT_WINDOWS: Final = 910

    # the requests that write and read the lease names of versions, in txn/requests/ and txn/leases/
    NAMING_PREWRITE: Final = 911
    LARGE_NAMING_PREWRITE: Final = 912
    KEEPING_PUT: Final = 913
    KEEPING_ADD: Final = 914
    NEEDS_TRANSACTION: Final = 915
    READ_LEASES: Final = 916
    KEY_LEASES: Final = 917
    DELETE_ATTACHED: Final = 918
    NAME_ATTACHED: Final = 919
    FIND_UNNAMED: Final = 920
    UNNAMED_ROWS: Final = 921
    READ_CONVERSION: Final = 922
    CONVERSION_POSITION: Final = 923
    ADVANCE_CONVERSION: Final = 924
    ADD_ENDING: Final = 925
    FORGET_ENDINGS: Final = 926
    EXPORT_WITH_LEASES: Final = 927
    KEEPING_BATCH: Final = 928
    NAME_INTENTS: Final = 932
    COPYING_COMMIT_REQUEST: Final = 933
    TRY_DELETE_ATTACHED: Final = 1_050
    LOCKED_KEYS: Final = 1_051
    PEEK_ATTACHMENTS: Final = 1_052
    ATTACHMENT_PAGE: Final = 1_053

    # txn/watch/messages.py
    CHANGES_REQUEST: Final = 230
    CHANGES_RESPONSE: Final = 231
    POLL_WATCHES: Final = 232
    POLL_RESPONSE: Final = 233
    FIND_LEADER: Final = 234

    # txn/contention/messages.py
    AWAIT_TURN: Final = 270
    TURN_RESPONSE: Final = 271
    END_TURN: Final = 272
    GET_RIVAL: Final = 930
    RIVAL_RESPONSE: Final = 931
    GET_CONTENDED_KEYS: Final = 273
    CONTENDED_KEY: Final = 274
    CONTENDED_KEYS_RESPONSE: Final = 275

    # txn/requests/export.py
    EXPORT_RESPONSE: Final = 301

    # ranges/placement/protocol/backup.py
    SET_RESTORE_MARKER: Final = 302
    GET_TIMELINE: Final = 303
    TIMELINE_RESPONSE: Final = 304

    # ranges/placement/protocol/timeline.py
    STORE_IDLE_PERIOD: Final = 860
    GET_PAST_TIMESTAMP: Final = 861
    PAST_TIMESTAMP: Final = 862

    # ranges/placement/protocol/messages.py
    SET_PD_VOTERS: Final = 863

    # ranges/placement/protocol/conditions.py
    NODE_VITALS: Final = 901
    SET_SNAPSHOT_RATE: Final = 902
    GET_HISTORY: Final = 903
    HISTORY_RESPONSE: Final = 904

    # ranges/placement/protocol/outage.py
    GET_NODE_ROUTES: Final = 864
    GET_KNOWN_TIMESTAMP: Final = 865
    KNOWN_TIMESTAMP: Final = 866
    GET_KNOWN_RULES: Final = 867
    KNOWN_RULES: Final = 868
    GET_NODE_REPORT: Final = 869
    NODE_REPORT: Final = 870

    # txn/requests/compute.py, its reply, and its form for followers
    COMPUTE_REQUEST: Final = 410
    COMPUTE_RESPONSE: Final = 411
    FOLLOWER_COMPUTE: Final = 412

    # argosy/runtime/monitoring/messages.py
    GET_NODE_METRICS: Final = 320
    NODE_METRICS_RESPONSE: Final = 321
    NODE_EVENT: Final = 322
    GET_RANGE_SUMMARIES: Final = 786
    RANGE_SUMMARIES: Final = 787
    CHECK_NODE_HEALTH: Final = 323

    # node/protocol/versions.py
    UNSUPPORTED: Final = 440

    # ranges/placement/protocol/upgrade.py
    NODE_VERSIONS: Final = 441
    PUT_NODE_VERSIONS: Final = 442
    NODE_INCOMPATIBLE: Final = 443
    HOLD_UPGRADE: Final = 444
    FINALIZE_UPGRADE: Final = 445
    GET_CLUSTER_VERSION: Final = 446
    UPGRADE_STATUS: Final = 447

    # txn/requests/etcd.py, and the commits that write to the etcd key space
    ETCD_WRITE: Final = 540
    ETCD_WRITE_BATCH: Final = 541
    EXACT_COMMIT: Final = 542
    EXACT_COMMIT_REQUEST: Final = 543
    PAUSE_WRITES: Final = 544

    # txn/requests/versioned.py
    SCAN_HEADS: Final = 600
    PROBE_SCAN: Final = 1_020

    # txn/requests/large.py
    BEGIN_LARGE_TXN: Final = 640
    LARGE_PREWRITE: Final = 641
    HEARTBEAT_TXN: Final = 642
    LARGE_REFRESH: Final = 643
    COMMIT_LARGE_TXN: Final = 644
    LARGE_TXN_STATUS: Final = 645
    PUSH_TXN: Final = 646
    AWAIT_LARGE_TXN: Final = 647
    INTENT_KEYS: Final = 648
    FIND_INTENTS: Final = 649
    END_LARGE_TXN: Final = 650

    # ranges/placement/protocol/messages.py
    SET_LEADER_PREFERENCES: Final = 720

    # txn/requests/check.py, and its reply
    CHECK_KEYS: Final = 570
    KEYS_CHECKED: Final = 571

    # txn/contention/lock_messages.py
    LOCK_KEYS: Final = 572
    KEYS_LOCKED: Final = 573
    LOCK_BLOCKED: Final = 574
    UNLOCK_KEYS: Final = 575
    RENEW_LOCKS: Final = 576
    LOCKS_RENEWED: Final = 577
    HELD_LOCK: Final = 578
    TAKE_OVER_LOCKS: Final = 579
    LOCKS_HANDED_OVER: Final = 580
    LIST_LOCKS: Final = 581
    LISTED_LOCK: Final = 582
    LOCKS_LISTED: Final = 583
    REPORT_WAIT: Final = 584
    DEADLOCKED: Final = 585
    LOCK_AND_READ: Final = 586
    LOCKED_AND_READ: Final = 587
    LIST_LOCK_WAITS: Final = 717
    LOCK_WAIT_LIST: Final = 718
    CLAIM_PREFIX: Final = 1040
    PROBE_LOCKS: Final = 1041

    # txn/protocol/holds.py
    GET_HOLD_TERMS: Final = 770
    HOLD_TERMS: Final = 771
    RENEW_HOLD: Final = 772
    RELEASE_HOLD: Final = 773
    LIST_HOLDS: Final = 774
    LISTED_HOLD: Final = 775
    HOLD_LIST: Final = 776

    # txn/activity/messages.py
    LIST_MEMBERS: Final = 700
    MEMBER_LIST: Final = 701
    LIST_SESSIONS: Final = 702
    SESSION_INFO: Final = 703
    SESSION_LIST: Final = 704
    SIGNAL_SESSION: Final = 705
    SIGNAL_OWN_SESSION: Final = 706
    SESSION_SIGNALLED: Final = 707
    LIST_STATEMENTS: Final = 708
    STATEMENT_INFO: Final = 709
    STATEMENT_LIST: Final = 710
    RESET_STATEMENTS: Final = 711
    GET_GATEWAY_METRICS: Final = 712
    GATEWAY_METRICS: Final = 713
    POLL_QUESTION: Final = 714
    QUESTION_ASKED: Final = 715
    ANSWER_QUESTION: Final = 716

    # txn/requests/clear.py
    CLEAR_SPAN: Final = 750
    PUSH_WRITERS: Final = 751

    # node/protocol/access.py and ranges/placement/protocol/access.py
    ACT_IN_SQL: Final = 840
    SQL_ROLE: Final = 841

    # txn/requests/locked_commit.py
    LOCKED_COMMIT: Final = 590

    # txn/requests/sample.py
    CHOOSE_BLOCKS: Final = 800
    CHOSEN_BLOCKS: Final = 801
    READ_BLOCKS: Final = 802
    BLOCK_CONTENTS: Final = 803

    # ranges/placement/protocol/rules.py
    PLACEMENT_RULE: Final = 960
    SET_PLACEMENT_RULE: Final = 961
    SET_RULE_SPANS: Final = 962
    REMOVE_PLACEMENT_RULE: Final = 963
    GET_PLACEMENT_PLAN: Final = 964
    LIST_PLACEMENT_RULES: Final = 965
    RULE_REPORT: Final = 966
    PLACEMENT_RULES_RESPONSE: Final = 967
    REPORT_DEMAND: Final = 968

    # txn/requests/skipped.py
    COUNT_SKIPPED: Final = 810
    SKIPPED_COUNTS: Final = 811

    # txn/requests/spans.py
    SCAN_SPANS: Final = 812
    SPANS_RESPONSE: Final = 813
    FOLLOWER_SCAN_SPANS: Final = 814

    # txn/sequences/messages.py
    DRAW_VALUES: Final = 940
    DRAWN_VALUES: Final = 941
    LATE_DRAW: Final = 942
    READ_COUNTER: Final = 943
    COUNTER_VALUE: Final = 944

    # txn/etcd/leased_write.py
    LEASED_ETCD_WRITE: Final = 945

    # txn/placement/messages.py
    GET_STORAGE_PLACEMENT: Final = 980
    STORAGE_PLACEMENT: Final = 981
    EXPORT_RULES: Final = 982
    EXPORTED_RULES: Final = 983

    # ranges/placement/protocol/lost_ranges.py and ranges/state/merge.py
    GET_LOSS_PLAN: Final = 1_060
    LOSS_PLAN: Final = 1_061
    ADMIN_GIVE_UP: Final = 1_062
    FIND_REPLICAS: Final = 1_063
    REPLACE_RANGE: Final = 1_064
    CREATE_RANGE: Final = 1_065
    CHECK_HISTORY: Final = 1_066

    # txn/placement/messages.py
    KEEP_SPLIT: Final = 1_100
    GET_KEPT_SPLITS: Final = 1_101
    KEPT_SPLITS: Final = 1_102
    SPLIT_UNPUBLISHED: Final = 1_103

    # node/protocol/timing.py
    TIMING: Final = 1_110
    TIMED_REQUEST: Final = 1_111

    # txn/access/timestamps.py
    GET_ISSUED_TIMESTAMP: Final = 1_120
    ISSUED_TIMESTAMP: Final = 1_121

    # txn/protocol/replies.py
    ADD_REFUSED: Final = 1_130

    # txn/requests/pin.py
    PIN_KEY: Final = 588
    PIN: Final = 589

    # txn/requests/get.py
    GET_REQUEST: Final = 880

    # txn/requests/locked_commit.py and txn/coordinator/ending.py
    LOCKED_COMMIT_REQUEST: Final = 1_021
    CHECKED_PREWRITE: Final = 1_022
    END_TXN: Final = 1_023
    CHECK_FOR_COMMIT: Final = 1_024
