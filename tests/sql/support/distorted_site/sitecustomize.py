"""Misleads the optimizer of every Python process that has this folder on its path, in the way that PLANS names."""

import os

import pytest

from tests.sql.support.distortion import distort_plans

distort_plans(pytest.MonkeyPatch(), os.environ["PLANS"])
