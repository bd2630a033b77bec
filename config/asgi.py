"""The web process's application: it receives a whole request, then runs Django in a pool of threads.

Django's own ASGI handler starts a thread for each request, and with it a new database connection. Hypercorn's WSGI
adapter keeps its threads, but it also runs a request whose client disconnected in the middle of the body.
"""

from __future__ import annotations

import asyncio
import string
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack
from functools import partial
from urllib.parse import quote
from weakref import WeakValueDictionary

from hypercorn.middleware import AsyncioWSGIMiddleware
from hypercorn.typing import ASGIReceiveCallable, ASGIReceiveEvent, ASGISendCallable, ASGISendEvent, HTTPScope, Scope

from config import wsgi  # sets Django up, which the imports below need
from config.web.observability import is_private_var
from config.web.parsers import PayloadTooLarge
from config.web.problems import CONTENT_TYPE, HttpProblem, to_json
from config.web.view_paths import cluster_of, is_private

_django = AsyncioWSGIMiddleware(wsgi.application, wsgi.MAX_BODY_BYTES)
# Account forms hash passwords and wait for each other's sign-in limits. A burst of them must leave threads for tokens
# and probes, so it queues here. The pool has at least five threads.
_account_forms = asyncio.Semaphore(2)
# Company sign-in waits for the provider. It has its own queue, so that passwords work while the provider is slow.
_company_sign_ins = asyncio.Semaphore(2)
# Any owner can name a slow provider or DNS server. Setting those up must not hold up other organizations' sign-ins.
_provider_answers, _provider_setups = asyncio.Semaphore(2), asyncio.Semaphore(1)
_SETUP_PATHS = (
    "/domains/",
    "/identity-provider",
    "/api/v1/domains/",
    "/api/v1/organizations/current/identity-provider",
)
# Each PDF takes a child process with about 100 MB. Further requests wait here, where they hold no thread.
_pdfs = asyncio.Semaphore(1)
# A view that hangs holds its thread for many seconds. So these requests have their own threads, of which one cluster
# gets two. A view serves one request at a time anyway.
_view_threads = ThreadPoolExecutor(6, thread_name_prefix="view")
_view_requests: WeakValueDictionary[str, asyncio.Semaphore] = WeakValueDictionary()
# A download holds one of those threads for as long as its client reads. Further ones wait here.
_downloads = asyncio.Semaphore(3)
_STALLED_SECONDS = 60
_DOWNLOAD_PATHS = (
    *("/view/download", "/view/instances.csv", "/audit-events.csv"),
    *("/organization/export", "/accounts/export", "/current/export", "/me/export"),
)


async def application(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
    """Handle one request."""
    if scope["type"] != "http":
        await _django(scope, receive, send)
        return
    received_bytes = 0
    is_for_view = cluster_of(scope["path"]) is not None
    # Each request is a task of its own, in which the server also logs what this function raises.
    is_private_var.set(is_private(scope["path"]))
    limit = _limit_of(scope)
    stack = AsyncExitStack()

    async def receive_checked() -> ASGIReceiveEvent:
        nonlocal received_bytes
        event = await receive()
        if event["type"] != "http.request":
            raise EOFError
        received_bytes += len(event["body"])
        if received_bytes > wsgi.MAX_BODY_BYTES:
            raise PayloadTooLarge
        if limit is not None and not event.get("more_body"):  # a slow upload must not block other requests
            await stack.enter_async_context(limit)
        return event

    try:
        async with stack:
            if problem := _check_framing(scope):
                while (await receive_checked()).get("more_body"):
                    pass  # an earlier response would close the whole connection
                await _refuse(problem, send)
            elif limit is _downloads:
                await _download(_normalize(scope), receive_checked, send)
            else:
                await (_ask_view if is_for_view else _django)(_normalize(scope), receive_checked, send)
    except EOFError:
        pass  # the client disconnected, and a partial request must not take effect
    except PayloadTooLarge as error:
        await _refuse(HttpProblem(error.status_code, error.default_code, str(error.detail)), send)


async def _ask_view(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
    """Run Django as `_django` does, but in the threads for views."""
    loop = asyncio.get_running_loop()
    await _django.wsgi_app(
        scope,
        receive,
        send,
        partial(loop.run_in_executor, _view_threads),
        lambda call, *arguments: asyncio.run_coroutine_threadsafe(call(*arguments), loop).result(),
    )


async def _download(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
    """Stream a response until its client leaves or stops reading. The server would let it keep its thread."""
    disconnect: asyncio.Future[ASGIReceiveEvent] | None = None

    async def send_while_connected(event: ASGISendEvent) -> None:
        nonlocal disconnect
        # The request has been read, so the only event left is its end.
        disconnect = disconnect or asyncio.ensure_future(receive())
        if disconnect.done():
            raise EOFError
        try:
            await asyncio.wait_for(send(event), _STALLED_SECONDS)
        except TimeoutError:
            raise EOFError from None

    try:
        await _ask_view(scope, receive, send_while_connected)
    finally:
        if disconnect:
            disconnect.cancel()


def _limit_of(scope: HTTPScope) -> asyncio.Semaphore | None:
    """Return the limit that this request must wait for, if any."""
    if scope["path"].endswith(_DOWNLOAD_PATHS):
        return _downloads
    if (cluster_id := cluster_of(scope["path"])) is not None:
        return _view_requests.setdefault(cluster_id, asyncio.Semaphore(2))
    path, is_write = scope["path"], scope["method"] != "GET"
    queues = {
        _company_sign_ins: path.startswith("/accounts/oidc/"),
        _provider_answers: path.startswith("/accounts/sso/") and path.endswith("/callback/"),
        _provider_setups: is_write and path.startswith(_SETUP_PATHS),
        _pdfs: path.endswith("/pdf"),
        _account_forms: is_write and path.startswith("/accounts/"),
    }
    return next(filter(queues.get, queues), None)


def _check_framing(scope: HTTPScope) -> HttpProblem | None:
    """Return a problem if the body cannot reach Django intact."""
    headers = dict(scope["headers"])
    has_framing = not scope["http_version"].startswith("1") or headers.keys() & {
        b"content-length",
        b"transfer-encoding",
    }
    if scope["method"] == "PATCH" and not has_framing:
        return HttpProblem(411, "length_required", "A PATCH needs a body. Send it with Content-Length, or chunked.")
    if headers.get(b"content-encoding", b"").lower() in (b"gzip", b"deflate", b"br", b"zstd"):
        return HttpProblem(
            415, "unsupported_media_type", "Compressed bodies are not supported. Send the body uncompressed."
        )
    return None


async def _refuse(problem: HttpProblem, send: ASGISendCallable) -> None:
    body = to_json(problem).content
    headers = [(b"content-type", CONTENT_TYPE.encode()), (b"content-length", b"%d" % len(body))]
    await send({"type": "http.response.start", "status": problem.status, "headers": headers})
    await send({"type": "http.response.body", "body": body, "more_body": False})


def _normalize(scope: HTTPScope) -> HTTPScope:
    return {
        **scope,
        # WSGI would join a client's X_Forwarded_For to the proxy's X-Forwarded-For.
        "headers": [(name, value) for name, value in scope["headers"] if b"_" not in name],
        # HTTP/2 lets the letters of `?name=café` through unescaped, and the adapter reads ASCII only.
        "query_string": quote(scope["query_string"], safe=string.punctuation).encode(),
    }
