"""The control plane's error hierarchy. Each branch defines whether to retry and what the customer may read.

`message` is public: it says what went wrong and what to do. `internal` is only logged. Subclasses live in each app's
`errors.py`. Only `config.web.problems` and the reconciler's error boundary translate them. That boundary shows a
region's own message only to operators (`provisioning.domain.operator_notes`).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar


class ControlPlaneError(Exception):
    """Base class of all expected errors.

    Attributes:
        code: stable, snake_case, part of the API contract.
        http_status: the status of the REST response.
        message: the public message.
        internal: detail for logs, never shown to a customer.
        details: public, JSON-ready members for the problem body, such as `field` or `limit`.
    """

    code: ClassVar[str] = "error"
    http_status: ClassVar[int] = 500

    def __init__(self, message: str, *, internal: str = "", **details: Any) -> None:
        super().__init__(message)
        self.message = message
        self.internal = internal
        self.details: Mapping[str, Any] = details


class InvalidRequest(ControlPlaneError):
    """The request is invalid, so a retry cannot succeed."""

    code = "invalid_request"
    http_status = 400


class NotFound(ControlPlaneError):
    """The object does not exist, or belongs to another organization."""

    code = "not_found"
    http_status = 404


class NotPermitted(ControlPlaneError):
    """The actor's role in its organization lacks the required permission."""

    code = "not_permitted"
    http_status = 403


class EntitlementExceeded(ControlPlaneError):
    """The organization's plan does not allow (more of) this."""

    code = "entitlement_exceeded"
    http_status = 403


class Conflict(ControlPlaneError):
    """The object is not in the state the request assumed; read it again."""

    code = "conflict"
    http_status = 409


class Temporary(ControlPlaneError):
    """A retry may succeed after `retry_after_seconds`."""

    code = "unavailable"
    http_status = 503

    def __init__(self, message: str, *, retry_after_seconds: float = 5.0, internal: str = "", **details: Any) -> None:
        super().__init__(message, internal=internal, **details)
        self.retry_after_seconds = retry_after_seconds


class Permanent(ControlPlaneError):
    """A retry cannot succeed until a person acts. The error becomes the reason of the `Stalled` condition."""

    code = "stalled"
    http_status = 500


class StaleGeneration(Conflict):
    """The object has changed since the caller read it."""

    code = "stale_generation"
    http_status = 412
