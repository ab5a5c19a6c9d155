"""The raftstore package."""
