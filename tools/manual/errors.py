"""The control plane's error codes, from its error classes and fixed problems."""

from __future__ import annotations

from collections.abc import Iterator
from importlib import import_module

from django.conf import settings

from common.errors import ControlPlaneError, Permanent
from config.web import problems
from tools.manual.markup import code, plain, summary, table

_PLAIN_HTTP = {
    401: "The request has no token or session.",
    405: "The route does not have this method.",
    406: "The route has none of the types in `Accept`.",
    413: "The body is too large.",
    415: "The body is not JSON.",
    429: "A rate limit is reached, or the organization has too many requests of one kind in progress.",
}


def _with_subclasses(error: type[ControlPlaneError]) -> Iterator[type[ControlPlaneError]]:
    yield error
    for subclass in sorted(error.__subclasses__(), key=lambda each: each.__name__):
        yield from _with_subclasses(subclass)


def describe_errors() -> Iterator[str]:
    """Yield the page of error codes."""
    for module in (settings.ROOT_URLCONF, "provisioning.backends.kubernetes.client.errors"):
        import_module(module)
    fixed = [each for each in vars(problems).values() if isinstance(each, problems.HttpProblem)]
    of_requests = {each.code: (each.status, plain(each.detail)) for each in fixed}
    of_operations = {}
    for error in _with_subclasses(ControlPlaneError):
        if error is ControlPlaneError or "code" not in vars(error):
            continue
        if issubclass(error, Permanent):
            of_operations[error.code] = summary(error)
        else:
            of_requests[error.code] = (error.http_status, summary(error))
    of_requests |= {problems._DRF_CODES[status]: (status, text) for status, text in _PLAIN_HTTP.items()}
    yield "# Error codes"
    yield "Codes are stable, while messages may change. [Requests](../run/api.md#requests) says how to handle them."
    yield "## Refused requests and waiting operations"
    rows = sorted((str(status), code(name), text) for name, (status, text) in of_requests.items())
    yield table(("status", "code", "meaning"), rows)
    yield "## Failed operations"
    yield table(("code", "meaning"), sorted((code(name), text) for name, text in of_operations.items()))
