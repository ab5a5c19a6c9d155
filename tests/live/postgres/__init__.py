"""Tests of the PostgreSQL gateway. They form a package, so that their servers stop after the last of them."""
