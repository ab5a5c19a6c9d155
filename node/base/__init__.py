"""Basic utilities of the node layer, which the higher layers use too.

config.py         constants and settings of the node layer
errors.py         exceptions of the node layer
containment.py    the log and the count of internal errors that a process survives
codec.py          the `Message` base class, and the MessagePack and CBOR encodings
nesting.py        the depth of JSON text, which is checked before a decoder runs
compression.py    zstd frames, and their bounded decompression
permissions.py    the declarations of who may send a request, and user names
footprint.py      the rows that a request is expected to read
coroutine.py      generator-based coroutines that wait for replies and timers
send.py           their instruction to send a request
clock.py          the node's monotonic clock, and wall time
pauses.py         margins for timeouts, from the observed pauses of a process
files.py          portable sync, preallocation and atomic replacement of files
pinned_path.py    paths that stay with their directory when it is renamed
optional_calls.py  system calls that a build of Python may lack, and the warnings about them
scratch.py        temporary files for data that outgrows memory
child_process.py  starting and stopping a node's child processes
fork.py           release of inherited resources in a forked child
threads.py        background threads, in which a finalizer must not wait for a database
interrupts.py     deferral of exceptions from signal handlers
green.py          support for gevent
decimals.py       decimal contexts that do not depend on the program's
dates.py          date classes that freezegun does not replace
intern.py         deduplication of equal values
records.py        the base class of immutable records, such as syntax trees and plans
imports.py        imports without the cyclic collector, and never from another release
stalls.py         the kinds of trouble with a disk
spans.py          sets of keys, stored as spans
version.py        the lookup of `argosy.__version__`
terminal.py       formatting of text for terminals
"""
