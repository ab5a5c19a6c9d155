"""The helpers that test_backups.py shares with other tests."""

from pathlib import Path

FIXTURE = Path(__file__).with_name("backup1")
PASSPHRASE = "the passphrase of backup3"
