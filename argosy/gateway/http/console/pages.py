"""The console's routes: its files, and the documents that its scripts poll."""

from functools import partial
from pathlib import Path
from typing import Final

from argosy.gateway.access.basic import require_login
from argosy.gateway.access.logins import Logins
from argosy.gateway.base.asgi import TEXT, Handler, Request, Response
from argosy.gateway.base.shared import SharedQuery
from argosy.gateway.http.console.feed import ConsoleFeed, Document
from argosy.gateway.http.console.lookups import RangeLookups

STATIC_DIRECTORY: Final = Path(__file__).with_name("static")
PUBLIC_FILES: Final = ("console.css", "icon.svg")  # The page for an outage needs them while no login can be checked.
ID_DIGITS_MAX: Final = 19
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


def static_file(path: Path, status: int = 200) -> Handler:
    """Return a handler that serves a file as it is now, so that an upgrade on disk does not affect this process."""
    response = Response(path.read_bytes(), CONTENT_TYPES.get(path.suffix, TEXT), status, SECURITY_HEADERS)

    async def handler(_: Request) -> Response:
        return response

    return handler


def console_handlers(
    logins: Logins, feed: ConsoleFeed, lookups: RangeLookups, activity_query: SharedQuery[Document]
) -> dict[str, Handler]:
    """Return the handlers by path. All but those of `PUBLIC_FILES` need a login."""
    files = {f"/static/{each.name}": static_file(each) for each in STATIC_DIRECTORY.glob("*.js")}
    guarded = {**files, **_api_handlers(feed, lookups, activity_query)}
    handlers = {path: require_login(logins, handler) for path, handler in guarded.items()}
    outage = static_file(STATIC_DIRECTORY / "outage.html", status=503)
    for path, name in (("/", "index.html"), ("/activity", "activity.html")):
        handlers[path] = partial(_page_or_outage, require_login(logins, static_file(STATIC_DIRECTORY / name)), outage)
    return handlers | {f"/static/{name}": static_file(STATIC_DIRECTORY / name) for name in PUBLIC_FILES}


async def _page_or_outage(page: Handler, outage: Handler, request: Request) -> Response:
    """Serve a page, or a notice without data if the login cannot be checked for lack of the placement driver."""
    response = await page(request)
    return await outage(request) if response.status == 503 else response


def _api_handlers(
    feed: ConsoleFeed, lookups: RangeLookups, activity_query: SharedQuery[Document]
) -> dict[str, Handler]:
    async def overview(request: Request) -> Response:
        if "hidden" not in request.query:  # A hidden tab shows only the health, which is always polled.
            feed.note_viewer()
        await feed.has_overview.wait()
        return _document_response(feed.overview, request)

    async def ranges(request: Request) -> Response:
        feed.note_viewer()
        await feed.has_overview.wait()
        return _document_response(feed.ranges, request)

    async def find(request: Request) -> Response:
        return _document_response(Document({"range": await lookups.find(request.query.get("key", ""))}), request)

    async def times(request: Request) -> Response:
        digits = request.query.get("range", "")
        if not digits.isdecimal() or len(digits) > ID_DIGITS_MAX:
            return Response(b"the parameter range must be the id of a range\n", status=400)
        return _document_response(Document(await lookups.times(int(digits))), request)

    async def activity(request: Request) -> Response:
        return _document_response(await activity_query.get(), request)

    return {f"/api/{each.__name__}": each for each in (overview, ranges, find, times, activity)}


def _document_response(document: Document, request: Request) -> Response:
    if "gzip" in request.headers.get("accept-encoding", ""):
        return Response(document.gzipped, "application/json", headers={**SECURITY_HEADERS, "content-encoding": "gzip"})
    return Response(document.plain, "application/json", headers=SECURITY_HEADERS)
