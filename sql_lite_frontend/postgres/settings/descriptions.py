"""The rows of `pg_settings`: the category, the type, the unit and the range of each setting, and what it does here.

A line names some settings, their `vartype`, any unit and range or choices, and after a colon their description.
"""

import re
from functools import cache

from argosy.sql.base.arrays import Array
from argosy.sql.base.rows import Value
from argosy.sql.base.settings import BOOLEANS, DURATION_UNITS
from argosy.sql.postgres.settings.definitions import ADMIN_ONLY, DEFAULTS, READ_ONLY, display_name

_IGNORED = "Accepted for compatibility, and has no effect."
_SETTINGS = """
# Client Connection Defaults / Locale and Formatting
client_encoding string: The encoding in which the client sends and receives text.
datestyle string: The format of dates, and the order in which day, month and year are read.
default_text_search_config string: The configuration that text search uses if a call names none.
extra_float_digits integer -15..3: Digits to add to or remove from floats. Above 0, the shortest exact form is written.
intervalstyle enum postgres,iso_8601: The format in which intervals are written.
lc_messages string
lc_monetary lc_numeric lc_time string: The locale for formatting, which is always C.
timezone string: The zone in which timestamps are read and written.
# Client Connection Defaults / Statement Behavior
bytea_output enum escape,hex: The format in which bytea values are written.
check_function_bodies bool: Whether CREATE FUNCTION checks the body.
client_min_messages enum debug5,debug4,debug3,debug2,debug1,log,notice,warning,error: The lowest level that is sent.
default_table_access_method default_tablespace string
default_toast_compression enum pglz,lz4
default_transaction_deferrable transaction_deferrable bool
default_transaction_isolation enum LEVELS: The isolation level of new transactions.
default_transaction_read_only bool: Whether new transactions are read-only.
idle_in_transaction_session_timeout integer ms 0..: Ends a session that is idle for this long in a transaction.
idle_session_timeout integer ms 0..: Ends a session that is idle for this long outside a transaction.
lock_timeout integer ms 0..: Cancels a statement that waits for a lock for this long.
role session_authorization string: The session's user, which cannot be changed.
row_security bool: Whether row-level security hides rows, instead of failing the query.
search_path string: The schemas in which a name without a schema is sought.
session_replication_role enum origin,replica,local: Selects the triggers that fire. Replica also skips foreign keys.
statement_timeout integer ms 0..: Cancels a statement that runs for this long.
transaction_isolation enum LEVELS: The isolation level of this transaction.
transaction_read_only bool: Whether this transaction is read-only.
transaction_timeout integer ms 0..: A limit on the duration of a transaction, which is always off.
xmloption enum content,document
# Connections and Authentication / Authentication
password_encryption enum md5,scram-sha-256: The form in which passwords are stored.
# Connections and Authentication / Connection Settings
max_connections integer 1..262143: The most clients that one gateway serves.
# Connections and Authentication / TCP Settings
tcp_keepalives_count integer 0..
tcp_keepalives_idle tcp_keepalives_interval integer s 0..
# Customized Options
argosy.max_idle_in_transaction_session_timeout argosy.max_idle_session_timeout integer ms 0..: A cap on that timeout.
argosy.max_lock_timeout argosy.max_statement_timeout integer ms 0..: A cap on that timeout.
argosy.size_limit integer B 0..9223372036854775807: The size limit of the database at the login, or 0 for none.
pg_stat_statements.track enum none,top,all: Whether the session's statements are counted.
pg_trgm.similarity_threshold real 0..1: The least similarity for the operator %.
pg_trgm.strict_word_similarity_threshold real 0..1: The least similarity for the operators <<% and %>>.
pg_trgm.word_similarity_threshold real 0..1: The least similarity for the operators <% and %>.
# Lock Management
deadlock_timeout integer ms 1..
# Preset Options
block_size integer 8192..8192: The bytes in the unit 8kB.
data_checksums bool: Whether stored data has checksums.
in_hot_standby bool: Whether the server is a standby, which it never is.
integer_datetimes bool: Whether times are integers in the binary format.
is_superuser bool: Whether the user was an admin at the login.
lc_collate lc_ctype string: The locale of the database.
max_function_args integer 100..100: The most arguments of a function.
max_identifier_length integer 63..63: The most bytes in a name.
max_index_keys integer 32..32: The most columns of an index.
server_encoding string: The encoding of stored text.
server_version string: The version of PostgreSQL that the server imitates.
server_version_num integer 170000..170000: The version of PostgreSQL that the server imitates, as a number.
# Query Tuning / Genetic Query Optimizer
geqo bool
# Query Tuning / Other Planner Options
constraint_exclusion enum partition,on,off
cursor_tuple_fraction real 0..1
default_statistics_target integer 1..10000
from_collapse_limit join_collapse_limit integer 1..
jit bool
plan_cache_mode enum auto,force_generic_plan,force_custom_plan
# Query Tuning / Planner Cost Constants
effective_cache_size integer 8kB 1..
random_page_cost seq_page_cost real 0..1.79769e+308
# Query Tuning / Planner Method Configuration
enable_bitmapscan enable_hashagg enable_hashjoin enable_indexonlyscan enable_indexscan enable_material bool
enable_memoize enable_mergejoin enable_nestloop enable_seqscan enable_sort enable_tidscan bool
# Reporting and Logging / What to Log
application_name string: The name of the client in the log and in pg_stat_activity.
log_parameter_max_length integer B -1..1073741823: The bytes of each value that the log of slow statements shows.
log_statement enum none,ddl,mod,all
# Reporting and Logging / When to Log
log_min_duration_statement integer ms -1..: Logs each statement that runs for this long, or none for -1.
# Resource Usage / Asynchronous Behavior
max_parallel_maintenance_workers max_parallel_workers max_parallel_workers_per_gather integer 0..1024
# Resource Usage / Memory
max_prepared_transactions integer 0..262143: The most prepared transactions, which are not supported.
temp_buffers integer 8kB 100..1073741823
maintenance_work_mem work_mem integer kB 64..
# Version and Platform Compatibility / Other Platforms and Clients
transform_null_equals bool: Whether = NULL means IS NULL, which it never does.
# Version and Platform Compatibility / Previous PostgreSQL Versions
array_nulls bool: Whether NULL in the text of an array is a null value, which it always is.
backslash_quote enum safe_encoding,on,off: Whether a backslash can escape a quote in an escape string.
default_with_oids escape_string_warning synchronize_seqscans bool
quote_all_identifiers bool: Whether definitions quote every name, which they never do.
standard_conforming_strings bool: Whether a backslash in a plain string stands for itself, which it always does.
# Write-Ahead Log / Settings
synchronous_commit enum local,remote_write,remote_apply,on,off
"""
_LINE = re.compile(
    r"(.+?) (bool|string|integer|real|enum)(?: (\w*[Bs]))?(?: (\S+?)\.\.([^\s:]*)| ([^\s:]+))?(?:: (.+))?"
)
_LEVELS = "serializable,repeatable read,read committed,read uncommitted"
_AMOUNT = re.compile(r"\s*(-?[0-9]{1,19}(?:\.[0-9]{0,12})?)\s*([a-zA-Z]+)\s*")
_BYTES = {"B": 1, "kB": 1 << 10, "8kB": 8 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40}


@cache
def description_of(name: str) -> dict[str, Value]:
    """Return the columns of a setting's row that do not depend on its value."""
    for section in _SETTINGS.split("\n# ")[1:]:
        category, *lines = section.splitlines()
        for match in filter(None, (_LINE.fullmatch(line) for line in lines if name in line.partition(":")[0].split())):
            _, kind, unit, lowest, highest, choices, text = match.groups()
            return {
                "name": display_name(name), "category": category, "vartype": kind, "short_desc": text or _IGNORED,
                "unit": unit, "min_val": lowest, "max_val": lowest and (highest or str((1 << 31) - 1)),
                "enumvals": choices and Array(choices.replace("LEVELS", _LEVELS).split(",")), "pending_restart": False,
                "context": "internal" if name in READ_ONLY else "superuser" if name in ADMIN_ONLY else "user",
            }  # fmt: skip
    raise AssertionError(f"the setting {name} must be described")


def setting_row(name: str, value: str, reset_value: str) -> dict[str, Value]:
    """Return a row of `pg_settings`, in which a time or a size is a number of the row's units."""
    row = description_of(name)
    values = {"setting": value, "reset_val": reset_value, "boot_val": DEFAULTS[name]}
    values = {column: _plain(text, row["vartype"], row["unit"]) for column, text in values.items()}
    return {**row, **values, "source": "default" if value == reset_value else "session"}


def _plain(value: str, kind: str, unit: str | None) -> str:
    if kind in ("bool", "enum"):
        return BOOLEANS.get(value.lower(), value.lower())
    sizes = _BYTES if unit in _BYTES else DURATION_UNITS
    if unit and (match := _AMOUNT.fullmatch(value)) and match[2] in sizes:
        return str(round(float(match[1]) * sizes[match[2]] / sizes[unit]))
    return value
