"""The base class of client programs that check themselves. The benchmarks and the project's tests subclass it."""
