"""A request to a webhook, as the model's expressions see it."""

from __future__ import annotations

from contextlib import suppress
from functools import cached_property
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import parse_qsl

from flowplane_engine.languages.bpmn.connector_expressions import evaluate
from flowplane_engine.languages.feel import EvaluationError, decode_json
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.form_data import read_parts
from flowplane_engine.view.connectors import content
from flowplane_engine.view.connectors.errors import Unusable

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import InboundRequest
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.connectors.catalogue import InboundHook
    from flowplane_engine.view.connectors.vault import Vault

_MAX_FIELDS: Final = 1000
_MAX_PARTS: Final = 50


class HookCall:
    """One request to one webhook. The body is parsed only when it is needed, so mostly after the authentication."""

    def __init__(
        self, request: InboundRequest, hook: InboundHook, vault: Vault, now: int, platform: Json | None
    ) -> None:
        self._platform = platform
        self.request = request
        self.hook = hook
        self.vault = vault
        self.files: list[content.FilePart] = []
        self.documents: list[Json] = []
        self._now = now

    @cached_property
    def parameters(self) -> dict[str, str]:
        """Those of the query. Raises `Refused`."""
        return _read_form(self.request.target.partition("?")[2])

    @cached_property
    def body(self) -> Any:
        """JSON, the fields of a form, or text. Raises `Refused`."""
        body = self.request.body
        content_type = self.request.headers.get("content-type", "")
        kind = content.read_media_type(content_type)
        if not body:
            return {}
        if kind == content.MULTIPART:
            return self._read_parts(content_type)
        value = content.decode_body(body, content_type)
        if isinstance(value, str) and kind == "application/json":
            with suppress(EvaluationError):
                return decode_json(body)
            raise Refused("The body is not valid JSON.")
        if kind == content.FORM and isinstance(value, str):
            return _read_form(value)
        return value

    def _read_parts(self, content_type: str) -> Json:
        parts = read_parts(content_type, self.request.body, "The Content-Type needs a boundary.", Refused, _MAX_PARTS)
        self.files = [
            content.FilePart(it.filename, bytes(data), it.content_type or "application/octet-stream")
            for it, data in parts
            if it.filename
        ]
        return {str(it.name): str(data, errors="replace") for it, data in parts if not it.filename}

    @property
    def original(self) -> Json:
        """The request with its credentials, for the checks whose results are kept nowhere."""
        return {"request": {"body": self.body, "headers": self.request.headers, "params": self.parameters}}

    @cached_property
    def masked(self) -> Json:
        """The request without credentials. Read it only after the authentication, which finds them."""
        request = {name: self.vault.mask(part, name) for name, part in self.original["request"].items()}
        return {"request": request, "connectorData": {}, "documents": self.documents, **self.vault.describe_masked()}

    def read(self, name: str) -> Any:
        """Return a setting with its secrets. Raises `Unusable`."""
        text = self.hook.settings.get(name, "")
        try:
            if text[:1] == "=":
                return evaluate(text, {}, self._now, self.vault.fill_text, self._platform)
            return self.vault.fill_text(text)
        except EvaluationError:
            raise Unusable(f"The value of {name} cannot be evaluated.") from None

    def evaluate(self, name: str, variables: Json, *, has_secrets: bool = False) -> Any:
        """Return the value of one of the webhook's expressions. Raises `Refused`."""
        fill = self.vault.fill_text if has_secrets else str
        try:
            return evaluate(self.hook.settings.get(name, ""), variables, self._now, fill, self._platform)
        except EvaluationError:
            # The reason quotes the model, which the caller may not read.
            raise Refused(f"The webhook's {name} fails for this request.", HTTPStatus.UNPROCESSABLE_ENTITY) from None


def _read_form(text: str) -> dict[str, str]:
    values: dict[str, str] = {}
    try:
        for name, value in parse_qsl(text, keep_blank_values=True, max_num_fields=_MAX_FIELDS):
            values.setdefault(name, value)
    except ValueError:
        raise Refused(f"A form or a query can have at most {_MAX_FIELDS:,} fields.") from None
    return values
