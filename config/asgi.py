"""The web process's application: it receives a whole request, then runs Django in a pool of threads.

Django's own ASGI handler starts a thread for each request, and with it a new database connection. Hypercorn's WSGI
adapter keeps its threads, but by itself it also runs a request whose client left in the middle of the body.
"""

from __future__ import annotations

import asyncio
import string
from contextlib import AsyncExitStack
from urllib.parse import quote

from hypercorn.middleware import AsyncioWSGIMiddleware
from hypercorn.typing import ASGIReceiveCallable, ASGIReceiveEvent, ASGISendCallable, HTTPScope, Scope

from config import wsgi  # sets Django up, which the imports below need
from config.parsers import PayloadTooLarge
from config.problems import CONTENT_TYPE, Problem, to_json

_django = AsyncioWSGIMiddleware(wsgi.application, wsgi.MAX_BODY_BYTES)
# Account forms hash passwords and wait for each other's sign-in limits. A burst of them must leave threads for tokens
# and probes, so it queues here. The pool has at least five threads.
_account_forms = asyncio.Semaphore(2)


async def application(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
    """Answer one request."""
    if scope["type"] != "http":
        await _django(scope, receive, send)
        return
    received_bytes = 0
    is_account_form = scope["method"] != "GET" and scope["path"].startswith("/accounts/")
    held = AsyncExitStack()

    async def receive_checked() -> ASGIReceiveEvent:
        nonlocal received_bytes
        event = await receive()
        if event["type"] != "http.request":
            raise EOFError
        received_bytes += len(event["body"])
        if received_bytes > wsgi.MAX_BODY_BYTES:
            raise PayloadTooLarge
        if is_account_form and not event.get("more_body"):  # a slow upload holds up nobody
            await held.enter_async_context(_account_forms)
        return event

    try:
        async with held:
            await _django(_normalize(scope), receive_checked, send)
    except EOFError:
        pass  # the client has left, and half a request must not take effect
    except PayloadTooLarge as error:
        answer = to_json(Problem(error.status_code, error.default_code, str(error.detail)))
        headers = [(b"content-type", CONTENT_TYPE.encode()), (b"content-length", b"%d" % len(answer.content))]
        await send({"type": "http.response.start", "status": answer.status_code, "headers": headers})
        await send({"type": "http.response.body", "body": answer.content, "more_body": False})


def _normalize(scope: HTTPScope) -> HTTPScope:
    return {
        **scope,
        # WSGI would join a client's X_Forwarded_For to the proxy's X-Forwarded-For.
        "headers": [(name, value) for name, value in scope["headers"] if b"_" not in name],
        # curl sends the letters of `?name=café` unescaped, and the adapter reads ASCII only.
        "query_string": quote(scope["query_string"], safe=string.punctuation).encode(),
    }
