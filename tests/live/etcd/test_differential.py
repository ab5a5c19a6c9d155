"""The gateway answers random requests as a real etcd does. ETCD_SEEDS=FIRST:END chooses other seeds."""

import os
import subprocess
import sys

import pytest

from argosy.bench.harness.etcd import EtcdCluster
from argosy.ranges.base.keys import ETCD_SPACE
from tests.conftest import ROOT
from tests.live.etcd.cluster import require_program
from tests.live.etcd.differential.generator import SPLIT_KEYS


@pytest.mark.long
def test_answers_equal_those_of_etcd(request):
    require_program("etcd")
    cluster = request.getfixturevalue("etcd_cluster")
    cluster.split_at(SPLIT_KEYS, key_space=ETCD_SPACE)
    with EtcdCluster(members=1) as etcd:
        command = [sys.executable, "-m", "tests.live.etcd.differential", os.environ.get("ETCD_SEEDS", "0:4")]
        subprocess.run([*command, *etcd.addresses, *cluster.endpoints], cwd=ROOT, check=True)
