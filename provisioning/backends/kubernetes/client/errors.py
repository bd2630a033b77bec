"""Translate the API server's error responses into Flowplane errors."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from common.errors import ControlPlaneError, Permanent, Temporary
from provisioning.backends.kubernetes.objects.kinds import SERVICE_MONITOR, TLS_ROUTE, Kind
from provisioning.errors import NoCapacity, RegionUnreachable

UNAUTHORIZED, FORBIDDEN, NOT_FOUND, CONFLICT, GONE, INVALID, TOO_MANY_REQUESTS = 401, 403, 404, 409, 410, 422, 429
DEFAULT_PAUSE_SECONDS = 1.0
# Custom resources from other projects, and the advice to give if a region lacks them.
_UNSERVED = {
    TLS_ROUTE.name: "Install the Gateway API, or set edge.tlsRoute.apiVersion in the region's values: v1 needs "
    "Gateway API 1.5, and earlier ones have v1alpha2.",
    SERVICE_MONITOR.name: "Install the Prometheus operator, or disable monitoring.serviceMonitor in the region's "
    "values.",
}


class ObjectMissing(Temporary):
    """The object or its namespace does not exist."""

    code = "region_changed"


class ObjectChanged(Temporary):
    """The object was modified after it was read."""

    code = "region_changed"


class VersionExpired(Temporary):
    """The resource version is too old for a watch or a list to continue."""

    code = "region_changed"


class ObjectInvalid(Permanent):
    """The patch cannot be applied, or the resulting object fails validation."""


def error_from_response(status: int, body: bytes, headers: Mapping[str, str], subject: str) -> ControlPlaneError:
    """Return the error for a status of 400 or above. `subject` names the object in the message."""
    content = _parse_body(body)
    reason, message = str(content.get("reason", "")), str(content.get("message", ""))[:500]
    internal = f"{status} {reason} {message}"
    if status == UNAUTHORIZED:
        return RegionUnreachable("The region rejected Flowplane's credentials. Renew them.", internal=internal)
    if status == TOO_MANY_REQUESTS or (status >= 500 and "Retry-After" in headers):
        return Temporary(
            "The region's API server is busy.", retry_after_seconds=parse_retry_after(headers), internal=internal
        )
    if status == NOT_FOUND:
        return ObjectMissing(f"The region has no {subject}.", internal=internal)
    if status == GONE or reason == "Expired":
        return VersionExpired("The region's change history has expired.", internal=internal)
    if _is_terminating(content, message):
        return Temporary("The cluster's namespace is being deleted.", internal=internal)
    if status == CONFLICT:
        return ObjectChanged(f"The {subject} was modified concurrently.", retry_after_seconds=1.0, internal=internal)
    if status == FORBIDDEN:
        return _forbidden(subject, message, internal)
    if status >= 500:
        return Temporary("The region's API server returned an error.", internal=internal)
    error_class = ObjectInvalid if status == INVALID else Permanent
    return error_class(
        f"The region rejected the {subject}. Check the chart's values for this region.", internal=internal
    )


@contextmanager
def explaining_unserved(kind: Kind) -> Iterator[None]:
    """Raise `Permanent` if the region does not serve this kind, because retrying would not help."""
    try:
        yield
    except ObjectMissing as error:
        if kind.name not in _UNSERVED or 'namespaces "' in error.internal:
            raise
        message = f"The region does not serve {kind.name} in {kind.group_version}. {_UNSERVED[kind.name]}"
        raise Permanent(message, internal=error.internal) from error


def parse_retry_after(headers: Mapping[str, str]) -> float:
    """Return the pause in seconds that the server requested."""
    try:
        return max(0.0, float(headers.get("Retry-After", DEFAULT_PAUSE_SECONDS)))
    except ValueError:
        return DEFAULT_PAUSE_SECONDS


def _forbidden(subject: str, message: str, internal: str) -> ControlPlaneError:
    if "exceeded quota" in message:
        return NoCapacity(f"The region's quota does not allow the {subject}.", internal=internal, resource="quota")
    if 'User "system:anonymous"' in message:
        return Permanent(
            "The region received Flowplane's request without credentials. Put a ServiceAccount's token into the "
            "region's kubeconfig, and restart Flowplane.",
            internal=internal,
        )
    if "is forbidden: User" in message:
        return Permanent(
            f"Flowplane is not allowed to access the {subject} in this region. Grant it the permissions in "
            "docs/region-rights.yaml.",
            internal=internal,
        )
    return Permanent(f"A policy in the region rejected the {subject}.", internal=internal)


def _is_terminating(content: Mapping[str, Any], message: str) -> bool:
    causes = (content.get("details") or {}).get("causes") or ()
    return any(cause.get("reason") == "NamespaceTerminating" for cause in causes) or "being terminated" in message


def _parse_body(body: bytes) -> Mapping[str, Any]:
    try:
        content = json.loads(body)
    except ValueError:
        return {}
    return content if isinstance(content, dict) else {}
