"""The helpers that test_cert_monitor.py shares with other tests."""


class FakeLog(list):
    info = warning = list.append
