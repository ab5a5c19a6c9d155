"""Checks that references and links resolve, that no work is marked as unfinished, and that tests do not sleep."""

import ast
import re
from pathlib import Path

from tests.tidy.sources import PACKAGES, modules, parse

REFERENCE = re.compile(r"(?<![\w/.-])((?:\w+/)+\w+\.py)(?::([A-Za-z_]\w*(?:\.\w+)*))?")
UNFINISHED = re.compile(r"\b(TO" + r"DO|FIX" + r"ME|XX" + r"X|HA" + r"CK)\b")
LINK = re.compile(r"\]\((?!\w+:)([^)#]*)(?:#([^)]*))?\)")
SYMBOL_LINK = re.compile(r"\[`([A-Za-z_][\w.]*)(?<!\.py)`\]\(([^)]+\.py)\)")  # [`Class.method`](file.py)
PAGE = re.compile(r"(?<![\w/.-])(docs/[\w/-]+\.md)(?:#([\w-]+))?")
TEXT_SUFFIXES = (".py", ".txt", ".toml", ".yml", ".yaml", ".json", ".html", ".js")
SAMPLE_TEXT = "tests/sql/postgres/text_search/"  # PostgreSQL's answers for this text are recorded.
HEADING = re.compile(r"^#+ (.*)", re.MULTILINE)
SLEEPERS = ("time.sleep", "trio.sleep", "asyncio.sleep")
# real processes; simulated time
MAY_SLEEP = (
    "tests/live/",
    "tests/perf/",
    "tests/chaos/",
    "tests/argosy/testing/test_async",
    "tests/examples/test_order_service.py",
)
MAY_SLEEP += ("tests/compat/dataset18.py",)  # Only the recording of a fixture waits, for keys in a closed directory.


def broken_references(root: Path) -> list[str]:
    """Find `path.py` and `path.py:Symbol.name` in pages, docstrings and comments that do not resolve."""
    findings = []
    for name, path in [*_pages(root), *modules(root)]:
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
            for match in REFERENCE.finditer(line):
                if not _about_examples(name) and not _resolves(root, match[1], match[2]):
                    findings.append(f"{name}:{number}: {match[0]} does not exist")
    return findings


def _about_examples(name: str) -> bool:
    return name.startswith("tests/tidy/")


def _resolves(root: Path, file: str, symbol: str | None) -> bool:
    path = root / file
    if not path.is_file():
        return False
    scope: list[ast.stmt] = parse(path).body
    for part in symbol.split(".") if symbol else ():
        named = [each for each in scope if part in _names(each)]
        if not named:
            return False
        scope = getattr(named[0], "body", [])
    return True


def _names(node: ast.stmt) -> list[str]:
    if isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
        return [node.name]
    if isinstance(node, ast.AnnAssign):
        return [node.target.id] if isinstance(node.target, ast.Name) else []
    if isinstance(node, ast.Assign):
        return [each.id for each in node.targets if isinstance(each, ast.Name)]
    return []


def unfinished_words(root: Path) -> list[str]:
    """Find markers of unfinished work."""
    findings = []
    for name, path in modules(root):
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
            match = UNFINISHED.search(line)
            if match:
                findings.append(f"{name}:{number}: {match[0]}: finish the work, or track it outside the code")
    return findings


def broken_links(root: Path) -> list[str]:
    """Find links in pages whose file, heading or Python name does not exist."""
    findings = []
    for name, path in _pages(root):
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
            for match in LINK.finditer(line):
                target = path.parent / match[1] if match[1] else path
                if not target.exists() or (match[2] and match[2] not in _anchors(target)):
                    findings.append(f"{name}:{number}: {match[0][2:-1]} does not exist")
            for symbol, file in SYMBOL_LINK.findall(line):
                if not _resolves(path.parent, file, symbol):
                    findings.append(f"{name}:{number}: {symbol} does not exist in {file}")
    return findings


def missing_pages(root: Path) -> list[str]:
    """Find pages and headings that do not exist, among those that messages, comments and settings name."""
    findings = []
    paths = [path for folder in (*PACKAGES, "tests", "examples") for path in (root / folder).rglob("*")]
    for path in sorted(paths):
        name = path.relative_to(root).as_posix()
        if path.suffix not in TEXT_SUFFIXES or _about_examples(name) or name.startswith(SAMPLE_TEXT):
            continue
        for match in PAGE.finditer(path.read_text(encoding="utf-8")):
            page, anchor = root / match[1], match[2]
            if not page.exists() or (anchor and anchor not in _anchors(page)):
                findings.append(f"{name}: {match[0]} does not exist")
    return findings


def _pages(root: Path) -> list[tuple[str, Path]]:
    paths = [*root.glob("*.md"), *root.glob("docs/**/*.md")]
    return [(path.relative_to(root).as_posix(), path) for path in sorted(paths)]


def _anchors(page: Path) -> set[str]:
    headings = HEADING.findall(page.read_text(encoding="utf-8"))
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def sleeping_tests(root: Path) -> list[str]:
    """Find tests that sleep, which makes them slow and dependent on the machine's speed."""
    findings = []
    for name, path in modules(root, "tests"):
        if name.startswith(MAY_SLEEP):
            continue
        for node in ast.walk(parse(path)):
            if isinstance(node, ast.Call) and ast.unparse(node.func) in SLEEPERS:
                findings.append(f"{name}:{node.lineno}: {ast.unparse(node.func)} in a test: wait for the condition")
    return findings
