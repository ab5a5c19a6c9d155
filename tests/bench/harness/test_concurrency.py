"""The comparison of systems at their best concurrency."""

from argosy.bench.harness.concurrency import Concurrency, System, compare_at_best
from argosy.bench.results.statistics import RunResult

FEW, MANY = Concurrency(1, 4), Concurrency(8, 4)


def test_each_system_is_measured_anew_at_its_own_best_in_turns():
    calls = []

    def system(name, rates):
        def measure(concurrency):
            calls.append((name, concurrency))
            return RunResult(rates.pop(0), seconds=1.0, latencies=[1.0], cpu_per_server=[1.0])

        return System(name, "put", measure)

    systems = [system("argosy", [100, 900, 600, 600]), system("etcd", [500, 200, 300, 300])]
    ours, theirs, ratio = compare_at_best(systems, (FEW, MANY), {"nodes": 3}, 2, lambda text: None)
    assert calls[4:] == [("argosy", MANY), ("etcd", FEW)] * 2
    assert (ours["concurrency"], ours["per_second_max"], theirs["concurrency"]) == ("8x4", 600, "1x4")
    assert theirs["per_second_by_concurrency"] == {"1x4": 500, "8x4": 200}
    assert ratio["per_second"] == 2
