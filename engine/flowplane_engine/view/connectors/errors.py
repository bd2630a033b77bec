"""Why a connector cannot do its work."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING

from flowplane_engine.view.outbound.errors import RemoteFailed

if TYPE_CHECKING:
    from flowplane_engine.view.outbound.http_client import Response


class Unusable(Exception):
    """The model, its data or a secret has to change. A retry would not help. The message has no secret."""


class RestCallFailed(RemoteFailed):
    """A call has failed. Models read `status` as the error's code, and `response` in its variables."""

    def __init__(
        self,
        message: str,
        status: int = HTTPStatus.BAD_GATEWAY,
        response: Response | None = None,
        *,
        is_retryable: bool = True,
    ) -> None:
        super().__init__(message)
        self.status = status
        self.response = response
        self.is_retryable = is_retryable
