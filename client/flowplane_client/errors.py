"""The client's errors. Their docstrings are the manual's table of exit codes."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any


class FlowplaneError(Exception):
    """An unexpected error, or a change that was not confirmed."""

    exit_code = 1
    code = "error"

    def __init__(self, message: str, problem: dict[str, Any] | None = None) -> None:
        """`problem` is the server's answer, whose `code` replaces the class's."""
        super().__init__(message)
        self.problem: dict[str, Any] = {"code": self.code, **(problem or {}), "detail": message}
        self.code = self.problem["code"]

    def list_details(self) -> list[str]:
        """Return the errors by member that the message does not have yet."""
        return [f"{name}: {text}" for name, text in _flatten(self.problem.get("errors")) if text not in str(self)]


def _flatten(errors: Any, path: str = "") -> Iterator[tuple[str, str]]:
    if isinstance(errors, dict):
        for name, each in errors.items():
            yield from _flatten(each, f"{path}.{name}".removeprefix("."))
    elif isinstance(errors, list):
        for each in errors:
            yield from _flatten(each, path)
    elif errors:
        yield path, str(errors)


class InvalidRequest(FlowplaneError):
    """An argument, file or setting is invalid, or `--yes` is missing."""

    exit_code = 2
    code = "invalid_request"


class NotAuthenticated(FlowplaneError):
    """The login or credential is missing, or no longer valid."""

    exit_code = 3
    code = "not_authenticated"


class Forbidden(FlowplaneError):
    """The role, scopes or plan do not allow this."""

    exit_code = 4
    code = "forbidden"


class NotFound(FlowplaneError):
    """Nothing has this name or id."""

    exit_code = 5
    code = "not_found"


class Conflict(FlowplaneError):
    """The current state does not allow this, or has changed since the preview."""

    exit_code = 6
    code = "conflict"


class Unavailable(FlowplaneError):
    """Flowplane or the cluster is unreachable or busy. Try again later."""

    exit_code = 7
    code = "unavailable"


class OutcomeUnknown(FlowplaneError):
    """A change was sent, and its answer was lost. Check its effect before you repeat it."""

    exit_code = 8
    code = "outcome_unknown"


class OperationFailed(FlowplaneError):
    """An accepted change failed, at least in part, or was cancelled."""

    exit_code = 9
    code = "operation_failed"


class WaitEnded(FlowplaneError):
    """An accepted change goes on, but `--timeout` has passed or its progress cannot be read."""

    exit_code = 10
    code = "wait_ended"


class NewIncidents(FlowplaneError):
    """With `--fail-on-new-incidents`: the replay predicts an incident that an instance did not have."""

    exit_code = 11
    code = "new_incidents"


BY_STATUS: dict[int, type[FlowplaneError]] = {
    **dict.fromkeys((400, 405, 413, 415, 422), InvalidRequest),
    401: NotAuthenticated,
    **dict.fromkeys((402, 403), Forbidden),
    **dict.fromkeys((404, 410), NotFound),
    **dict.fromkeys((409, 412), Conflict),
    **dict.fromkeys((429, 502, 503, 504), Unavailable),
}
