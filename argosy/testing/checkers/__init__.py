"""The records of a client history, and `Violation`, which every check raises."""
