"""Paths that stay with their directory."""

import os

import pytest

from argosy.node.base import pinned_path
from argosy.node.base.pinned_path import PinnedPath, for_child, pinned


@pytest.fixture
def root(tmp_path):
    (tmp_path / "a:b").mkdir()
    (tmp_path / "a:b" / "file").write_bytes(b"ours")
    with pinned(tmp_path / "a:b") as path:
        yield path


def test_argument_for_a_child_keeps_the_pin_and_the_name(root, tmp_path):
    (tmp_path / "a:b").rename(tmp_path / "moved")
    inherited = PinnedPath.from_argument(for_child(root / "file")[0])
    assert inherited.read_bytes() == b"ours"
    assert str(inherited) == str(tmp_path / "a:b" / "file")


@pytest.mark.linux
def test_without_proc_the_path_never_leads_to_another_directory(root, tmp_path, monkeypatch):
    monkeypatch.setattr(pinned_path, "DESCRIPTOR_LINKS", "/missing")
    assert (root / "file").read_bytes() == b"ours"
    (tmp_path / "a:b").rename(tmp_path / "moved")
    (tmp_path / "a:b").mkdir()
    with pytest.raises(OSError, match="moved or deleted"):
        os.fspath(root)


def test_hold_replaces_a_descriptor_that_a_daemon_has_closed(root):
    os.close(*for_child(root)[1])
    with open(os.devnull), pinned(root):
        assert (root / "file").stat().st_size == 4
