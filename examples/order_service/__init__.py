"""An order service that keeps its rows, its jobs and its election in one Argosy database."""
