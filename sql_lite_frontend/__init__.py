"""The SQL front end: tables and indexes on top of the transactional key-value store in `txn`.

See docs/reference/sql-statements.md for the two dialects, which share one planner and executor, and for the list of
unsupported features.

Each statement is a transaction, by default strictly serializable, and BEGIN ... COMMIT groups several into one. The
engine performs no I/O. Statements are coroutines (node/base/coroutine.py) over a `KvDatabase` and its `KvTransaction`s,
so the same code runs under the sync API, under trio, in a remote client and in the simulator. The entry point is
`SqlEngine` in sql_lite_frontend/session/session.py.

The life of a statement
-----------------------
1. Parse. The text is checked against the limits on size and nesting, and converted to an AST, which is cached by
   text. sqlglot parses queries and writes, and small parsers over its tokens read most other statements. Unsupported
   syntax is rejected with its name and position, never ignored.
2. Read the schema. The statement reads the catalog version in its own transaction and uses the table descriptors that
   are cached under that version.
3. Bind and plan. Views are expanded, names become fields, every expression gets a type, and the clauses become a plan
   tree. There are few implicit casts: numbers and dates widen, and a quoted literal takes the type of its context.
4. Optimize. Rules simplify the plan, and a search chooses its indexes, joins and sorts by cost
   (docs/internals/sql.md#the-optimizer). A plan is made again when the statistics that it has used are replaced.
5. Compile. Expressions and row decoders become Python functions. They are built as Python syntax trees with generated
   names, so no user text is ever compiled. The result is cached by text and parameter types under the catalog version.
   It holds no time and no randomness: `now()` and `random()` read an `Environment` that each execution passes.
6. Execute. Operators pull batches of rows from their inputs, and the result streams from the statement's snapshot. An
   operator that has used up its share of the memory continues in temporary files, which the host supplies. A scan
   sends its filter, its columns and partial aggregates to the ranges where it can (docs/internals/sql.md#pushdown).

A write buffers its changes and passes them to the transaction only when all of them are known and checked. A failed
statement therefore changes nothing, and no statement sees its own writes. Foreign keys are checked, and their actions
run, at the end of the statement; a deferred check waits for the commit. Sequences and generated keys come from blocks
of values that each engine reserves in separate transactions, so that inserts do not conflict over a counter.

Sub-packages
------------
    base         errors, limits, settings, types and values
    parser       SQL text to AST
    expression   typed expression trees and their compilation to Python functions
    functions    scalar, date, JSON, aggregate and window functions, and exact decimal arithmetic
    planner      name resolution, type checking and the initial plan
    optimizer    plan rewrite rules and the join order
    system       PostgreSQL's system catalog: the rows of pg_catalog and information_schema, and their functions
    executor     operators that read and write rows: joins, windows, recursion, spilling and foreign keys
    pushdown     the programs that nodes run for a scan; it needs neither the parser nor the planner
    storage      the catalog, counters, unpublished storage, and the encodings of keys, rows and index entries
    watch        the changes of a table, from watches on its keys; it needs no parser either
    copying      PostgreSQL's text, CSV and binary formats for COPY
    statements   CREATE, ALTER, DROP and TRUNCATE for tables, indexes, views and sequences; SET, EXPLAIN and SHOW
    integrity    the comparison of tables with their indexes and constraints, for `argosy check --sql`
    session      sessions, transaction control, savepoints and results
    postgres     the sessions of PostgreSQL connections: prepared statements, portals, cursors, settings and COPY
    shell        the interactive shell, `argosy sql`, with import, export, COPY and dumps

How tables and indexes are stored
---------------------------------
SQL has its own key space, separate from that of the key-value API. A table is a span of keys, and each of its indexes
is a span within it. Index 1 is the primary key, whose entries are the rows.

    key                                                         value
    storage id, 1, primary key columns                          all columns of the row
    storage id, index id, indexed columns, rest of primary key  the indexed columns and the primary key

A unique index omits the rest of the primary key from the key unless an indexed column is NULL. Keys sort in the order
of their values, so a condition on leading columns is a span. The catalog is stored under table id 0.
A hash-sharded index has a bucket after its id (docs/internals/sql.md#hash-sharded-keys).

A table without a primary key has a hidden row id. An index entry that is too long for a key is stored under its head
and a digest. Each row names the version of its layout, so adding or dropping a column rewrites no rows. A column has a
storage type and a declared type, such as CHAR(2), which is enforced when a value is stored.

How schema changes work
-----------------------
Every schema change writes a new random value to the catalog version key, which every statement reads. A plan made under
a version is therefore valid for any transaction that reads that version, and a schema change conflicts with the
transactions that overlap it. Outside BEGIN, a query for one row by key needs no transaction: one request reads both the
version and the row at the same timestamp, and the row is used only if the version still matches the plan's.

CREATE INDEX on a large table first publishes the index as `building`, so that writes maintain it and reads ignore it.
It then backfills the index in a series of small transactions and can resume after an interruption. DROP removes the
table or index from the catalog at once and deletes its data afterwards in batches.

ALTER TABLE, TRUNCATE and large loads fill storage that their commit publishes (docs/internals/sql.md#schema-changes).
"""

if __name__ != "argosy.sql":  # Under a second name, each module would be loaded twice.
    raise ImportError(f"import `argosy.sql`, not `{__name__}`")
