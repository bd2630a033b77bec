"""The web process's application: it receives a whole request, then runs Django in a pool of threads.

Django's own ASGI handler starts a thread for each request, and with it a new database connection. Hypercorn's WSGI
adapter keeps its threads, but it also runs a request whose client disconnected in the middle of the body.
"""

from __future__ import annotations

import string
import sys
from collections.abc import Callable
from contextlib import closing
from io import BytesIO
from typing import Any
from urllib.parse import quote

from hypercorn.app_wrappers import WSGIWrapper
from hypercorn.middleware import AsyncioWSGIMiddleware
from hypercorn.typing import ASGIReceiveCallable, ASGIReceiveEvent, ASGISendCallable, HTTPScope, Scope

from config import wsgi  # sets Django up, which the imports below need
from config.web.dispatch import RequestDispatcher
from config.web.observability import is_private_var
from config.web.parsers import PayloadTooLarge
from config.web.problems import CONTENT_TYPE, HttpProblem, to_json
from config.web.sending import ResponseSender
from config.web.view_paths import is_private

# After each read from the database, a thread waits this long for one that computes. Python's default is 5 ms.
_THREAD_SWITCH_SECONDS = 0.0005

sys.setswitchinterval(_THREAD_SWITCH_SECONDS)
_django = WSGIWrapper(wsgi.application, wsgi.MAX_BODY_BYTES)
_dispatcher = RequestDispatcher()


async def application(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
    """Handle one request."""
    if scope["type"] != "http":
        await AsyncioWSGIMiddleware(wsgi.application)(scope, receive, send)
        return
    received_bytes = 0
    # Each request is a task of its own, in which the server also logs what this function raises.
    is_private_var.set(is_private(scope["path"]))

    async def receive_checked() -> ASGIReceiveEvent:
        nonlocal received_bytes
        event = await receive()
        if event["type"] != "http.request":
            raise EOFError
        received_bytes += len(event["body"])
        if received_bytes > wsgi.MAX_BODY_BYTES:
            raise PayloadTooLarge
        return event

    try:
        if problem := _check_framing(scope):
            while (await receive_checked()).get("more_body"):
                pass  # an earlier response would close the whole connection
            await _refuse(problem, send)
        else:
            await _run_django(_normalize(scope), receive_checked, send)
    except EOFError:
        pass  # the client disconnected, and a partial request must not take effect
    except PayloadTooLarge as error:
        await _refuse(HttpProblem(error.status_code, error.default_code, str(error.detail)), send)


async def _run_django(scope: HTTPScope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
    """Read the body, and only then take a slot, so that a slow upload blocks no other request."""
    request = _dispatcher.create_request()

    async def run_in_thread(run_app: Callable[..., None], environ: dict[str, Any], send_from_thread: object) -> None:
        body = environ["wsgi.input"].getvalue()
        # Django changes the environment and reads the body, and a deferred request needs both again.
        await _dispatcher.run(
            request, scope, lambda: run_app(environ | {"wsgi.input": BytesIO(body)}, send_from_thread)
        )

    with closing(ResponseSender(request, receive, send)) as sender:
        await _django(scope, receive, sender.send, run_in_thread, lambda _send, event: sender.send_from_thread(event))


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
