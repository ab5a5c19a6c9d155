"""One set of API and SQL checks, run inside programs that change their interpreter. The long check is `test-hosts`."""
