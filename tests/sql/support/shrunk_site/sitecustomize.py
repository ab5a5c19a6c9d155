"""Shrinks the limits of every Python process that has this folder on its path, to SHRINK_ROWS rows."""

import os

import pytest

from tests.sql.support.shrinking import shrink_process

shrink_process(pytest.MonkeyPatch(), int(os.environ["SHRINK_ROWS"]))
