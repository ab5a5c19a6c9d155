"""The sections of the suite, in the order in which they run and appear in the report."""

from argosy.bench.scenarios import bank, elasticity, embedded, etcd, failover, kv, ycsb
from argosy.bench.scenarios.features import run as features
from argosy.bench.scenarios.pgbench import run as pgbench
from argosy.bench.scenarios.planes import run as planes
from argosy.bench.scenarios.scaling import run as scaling
from argosy.bench.scenarios.simulated import run as simulated
from argosy.bench.scenarios.tpcc import run as tpcc
from argosy.bench.scenarios.tpch import run as tpch

_MAIN = (scaling, kv, bank, etcd, pgbench, ycsb, embedded, failover, features, tpcc)
SECTIONS = tuple(each.SECTION for each in (*_MAIN, tpch, elasticity, planes, simulated))
