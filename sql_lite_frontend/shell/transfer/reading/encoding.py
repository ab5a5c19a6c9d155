"""Detection of a file's encoding.

A byte order mark or the zero bytes of UTF-16 and UTF-32 show the encoding at the start of the file. Any other file is
UTF-8 if all of it is valid. Legacy encodings cannot be told apart with certainty, so only Windows-1252 is accepted
without ENCODING, and only if every word reads as Western European text.
"""

import codecs
import re
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.transfer.batch import show

# The mark of UTF-32 LE starts with that of UTF-16 LE, so it comes first.
BYTE_ORDER_MARKS = {
    codecs.BOM_UTF32_LE: "utf-32-le",
    codecs.BOM_UTF32_BE: "utf-32-be",
    codecs.BOM_UTF16_LE: "utf-16-le",
    codecs.BOM_UTF16_BE: "utf-16-be",
    codecs.BOM_UTF8: "utf-8",
}
WESTERN_ALPHABETS = [
    set(each) for each in ("àâæçéèêëîïôœùûüÿ", "äöüßé", "áéíóúüñ", "áâãàçéêíóôõú", "àèéìòùíóúïç", "åæøäöé")
]
WESTERN_SYMBOLS = set("\xa0\xad€£¥¢§©®™°±²³µ·¼½¾×÷«»‘’“”„–—…•¡¿ºª´‰")
# Sequences that are rare in Western text, but are what other code pages look like when they are read as Windows-1252.
FOREIGN_SEQUENCE = re.compile(
    r"[^\W\d_][£¥¢§©±³µ¼½¾×÷¡¿ºª„‰…“”–—•°][^\W\d_A-Z](?<![“”–—…•].)|(?<![^\W\d_])[£¥¼¾³ºª][a-z]{2}|[a-z]{2}[³¼¾¥£±]"
    r"|(?i:[ìòù][a-z]|è[aeiouk]|ã[a-df-nprt-z]|õ[a-df-z]|ø[eií]\b|[aeiou]æ\b|iæ|ñ[b-df-hj-np-tv-z]|ñ\b|ê[dk])|È[a-z]"
    r"|(?<![A-Za-z])[À-ÖØ-öø-ÿ]{2,}(?![A-Za-z])|[À-ÖØ-öø-ÿ]{4}"
)
WORD = re.compile(r"[^\x00-\x40\x5b-\x60\x7b-\x7f]+")  # A run of ASCII letters and non-ASCII characters.
INVALID_BYTE = re.compile("[\udc80-\udcff]")
Chunks = Callable[[], Iterable[bytes]]  # Reads the file from its start.


def detect_encoding(path: Path, head: bytes, chunks: Chunks, given: str | None) -> str:
    """Return the encoding of the file that starts with `head`. Raises `ShellError` if it is unknown or wrong.

    If the user or a byte order mark declares UTF-8, the file is not checked: an invalid byte rejects only its row.
    """
    marked = next((name for mark, name in BYTE_ORDER_MARKS.items() if head.startswith(mark)), None)
    if given in ("utf-16", "utf-32"):
        detected = marked or _wide_encoding(head) or ""
        given = detected if detected.startswith(given) else f"{given}-le"
    if given and marked and given != marked:
        raise ShellError(f"{path} starts with a {marked.upper()} byte order mark", "omit ENCODING")
    encoding = given or marked or _wide_encoding(head)
    if encoding is None:
        return "utf-8" if _invalid_line(chunks(), "utf-8") is None else _legacy_encoding(path, chunks)
    if encoding != "utf-8" and (line := _invalid_line(chunks(), encoding)):
        name = encoding.upper().removesuffix("-LE").removesuffix("-BE")
        claim = f"starts with a {name} byte order mark but " if marked else ""
        raise ShellError(
            f"{path} {claim}is not valid {name} in line {line:,}", "name the file's encoding with ENCODING 'NAME'"
        )
    return encoding


def _wide_encoding(head: bytes) -> str | None:
    """Recognize UTF-16 and UTF-32 by the zero bytes that accompany ASCII characters, such as the first line end."""
    if b"\0" not in (head[: head.find(b"\n") + 2] if b"\n" in head else head):
        return None
    if not any(head[2::4]) and not any(head[3::4]):
        return "utf-32-le"
    if not any(head[0::4]) and not any(head[1::4]):
        return "utf-32-be"
    return "utf-16-le" if head[1::2].count(0) >= head[0::2].count(0) else "utf-16-be"


def _invalid_line(chunks: Iterable[bytes], encoding: str) -> int | None:
    """Return the number of the first line that is not valid in the encoding, or None."""
    decoder, line = codecs.getincrementaldecoder(encoding)(), 1
    try:
        for chunk in chunks:
            line += decoder.decode(chunk).count("\n")
        decoder.decode(b"", final=True)
    except UnicodeDecodeError as error:
        return line + error.object[: error.start].decode(encoding, "replace").count("\n")
    return None


def _legacy_encoding(path: Path, chunks: Chunks) -> str:
    """Return Windows-1252 for a file that is not UTF-8, or raise `ShellError` if it may be something else."""
    invalid_line = _invalid_line(chunks(), "utf-8")
    for line, word in _non_ascii_words(chunks()):
        western = word.encode("utf-8", "surrogateescape").decode("cp1252", "replace")
        if INVALID_BYTE.search(word) and _is_western(western):
            continue
        if not INVALID_BYTE.search(word):
            raise ShellError(
                f"{path} mixes encodings: line {invalid_line:,} is not valid UTF-8, "
                f"but {show(word)} in line {line:,} is",
                "add ENCODING 'utf-8' to reject only the invalid rows, or ENCODING 'NAME' for another encoding",
            )
        raise ShellError(
            f"{path} is not valid UTF-8, and its encoding is unknown: "
            f"as Windows-1252, line {line:,} has {show(western)}",
            "add ENCODING 'windows-1252' if that is right, or another name such as 'windows-1250' or 'shift-jis'",
        )
    return "cp1252"


def _non_ascii_words(chunks: Iterable[bytes]) -> Iterator[tuple[int, str]]:
    """Yield the line and text of the distinct non-ASCII words of each chunk. Invalid bytes become surrogates."""
    decoder, line = codecs.getincrementaldecoder("utf-8")("surrogateescape"), 1
    for chunk in (each for part in (chunks, [b""]) for each in part):
        seen: set[str] = set()
        lines = decoder.decode(chunk, final=not chunk).split("\n")
        for number, text in enumerate(lines, line):
            for word in () if text.isascii() else WORD.findall(text):
                if not word.isascii() and word not in seen:
                    seen.add(word)
                    yield number, word
        line += len(lines) - 1


def _is_western(word: str) -> bool:
    letters = {each.lower() for each in word if not each.isascii() and each not in WESTERN_SYMBOLS}
    return any(letters <= each for each in WESTERN_ALPHABETS) and not FOREIGN_SEQUENCE.search(word)
