"""Tests of real clients against real nodes."""
