"""The planner package."""
