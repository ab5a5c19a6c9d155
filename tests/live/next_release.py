"""A stand-in for the next release: a copy of the source, changed as docs/internals/contributing.md prescribes."""

import ast
import re
import shutil
from pathlib import Path

from argosy.node.protocol.versions import CLUSTER_VERSIONS, WIRE_VERSIONS
from argosy.node.storage.disk.data_dir import EARLIER_FORMATS, FORMAT_VERSION
from tests.mutants.mutant import PACKAGES, ROOT

CURRENT, NEXT = CLUSTER_VERSIONS.highest, CLUSTER_VERSIONS.highest + 1
NEW_COMMAND = f"""

class SetSplitLoad(PdCommand, Message, frozen=True, tag=9_441):
    split_load: int
    permission: ClassVar[Permission] = "admin"
    since: ClassVar[int] = {NEXT}
"""
NEW_HANDLER = """
from argosy.ranges.placement.protocol.messages import SetSplitLoad

_COMMANDS[SetSplitLoad] = lambda catalog, command: catalog._apply_set_settings(
    SetSettings(catalog.settings.replace(split_load=command.split_load))
)
"""


def build(directory: Path) -> Path:
    """Write the next release to `directory`, and return that."""
    for package in set(PACKAGES) - {"tests"}:
        shutil.copytree(ROOT / package, directory / package, symlinks=True)
    for name, (lowest, highest) in (("WIRE_VERSIONS", WIRE_VERSIONS), ("CLUSTER_VERSIONS", CLUSTER_VERSIONS)):
        _replace(
            directory / "node/protocol/versions.py", f"^{name}: .*", f"{name} = VersionRange({lowest}, {highest + 1})"
        )
    data_dir = directory / "node/storage/disk/data_dir.py"
    _replace(data_dir, "^FORMAT_VERSION = .*", f"FORMAT_VERSION = {FORMAT_VERSION + 1}")
    _replace(data_dir, "^EARLIER_FORMATS = [^}]*}", f"EARLIER_FORMATS = {EARLIER_FORMATS | {CURRENT: FORMAT_VERSION}}")
    _replace(directory / "node/transport/handshake.py", r"^    \)\n+def negotiate", r'"more", \g<0>')
    messages = directory / "ranges/placement/protocol/messages.py"
    _replace(messages, r"\Z", NEW_COMMAND)
    _replace(directory / "ranges/placement/catalog/state_machine.py", r"\Z", NEW_HANDLER)
    _add_field(messages, "TimestampsResponse", 'note: str = "a reply may set a new field at any time"')
    _add_field(messages, "NodeHeartbeat", 'note: str = ""')
    # These two reach the logs of the old nodes. The first holds the last fields of commits and prewrites.
    _add_field(directory / "txn/protocol/counters.py", "CarriesAdds", 'note: bytes = b""')
    _add_field(directory / "txn/requests/resolve.py", "ResolveIntents", 'note: bytes = b""')
    return directory


def _replace(path: Path, pattern: str, replacement: str) -> None:
    text, count = re.subn(pattern, replacement, path.read_text(), flags=re.MULTILINE)
    assert count == 1, f"{pattern} occurs {count} times in {path}"
    path.write_text(text)


def _add_field(path: Path, class_name: str, field: str) -> None:
    text = path.read_text()
    (cls,) = [each for each in ast.parse(text).body if isinstance(each, ast.ClassDef) and each.name == class_name]
    lines = text.split("\n")
    lines.insert(cls.end_lineno, f"    {field}")
    path.write_text("\n".join(lines))
