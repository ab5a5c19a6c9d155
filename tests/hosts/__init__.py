"""One set of API and SQL checks, run inside programs that change their interpreter. Run `make test-hosts`."""
