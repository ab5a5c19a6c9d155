"""The console's routes: its files, and the documents that its scripts poll."""

from pathlib import Path
from typing import Final

from argosy.gateway.base.asgi import TEXT, Handler, Request, Response
from argosy.gateway.base.shared import SharedQuery
from argosy.gateway.http.console.feed import ConsoleFeed, Document

STATIC_DIRECTORY: Final = Path(__file__).with_name("static")
CONTENT_TYPES: Final = {
    ".html": "text/html; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".json": "application/json",
    ".svg": "image/svg+xml",
}
# With Trusted Types and no policy, a browser refuses every assignment of a string that it would parse as HTML.
SECURITY_HEADERS: Final = {
    "content-security-policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
        "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
    ),
    "cross-origin-resource-policy": "same-origin",
    "referrer-policy": "no-referrer",
}


def static_file(path: Path) -> Handler:
    """Return a handler that serves a file as it is now, so that an upgrade on disk does not affect this process."""
    response = Response(path.read_bytes(), CONTENT_TYPES.get(path.suffix, TEXT), headers=SECURITY_HEADERS)

    async def handler(_: Request) -> Response:
        return response

    return handler


def console_handlers(feed: ConsoleFeed, activity_query: SharedQuery[Document]) -> dict[str, Handler]:
    """Return the handlers by path."""

    async def overview(request: Request) -> Response:
        await feed.note_viewer()
        return _document_response(feed.overview, request)

    async def ranges(request: Request) -> Response:
        await feed.note_viewer()
        return _document_response(feed.ranges, request)

    async def activity(request: Request) -> Response:
        return _document_response(await activity_query.get(), request)

    files = {f"/static/{each.name}": static_file(each) for each in STATIC_DIRECTORY.iterdir() if each.is_file()}
    pages = {"/": files.pop("/static/index.html"), "/activity": files.pop("/static/activity.html")}
    return {**pages, "/api/overview": overview, "/api/ranges": ranges, "/api/activity": activity, **files}


def _document_response(document: Document, request: Request) -> Response:
    if "gzip" in request.headers.get("accept-encoding", ""):
        return Response(document.gzipped, "application/json", headers={**SECURITY_HEADERS, "content-encoding": "gzip"})
    return Response(document.plain, "application/json", headers=SECURITY_HEADERS)
