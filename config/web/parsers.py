"""The REST API's body parser: JSON of bounded size, with only values that the database can store."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import IO, Any

from django.conf import settings
from rest_framework import status
from rest_framework.exceptions import APIException, ParseError
from rest_framework.parsers import BaseParser

from tenants.api.json_body import decode_json


class PayloadTooLarge(APIException):
    """The body is larger than any valid request needs."""

    status_code = status.HTTP_413_REQUEST_ENTITY_TOO_LARGE
    default_detail = f"The body is larger than the limit of {settings.DATA_UPLOAD_MAX_MEMORY_SIZE} bytes."
    default_code = "payload_too_large"


class BoundedJSONParser(BaseParser):
    """Parses JSON. Rejects bodies that are too long or too deep, or contain invalid numbers or text."""

    media_type = "application/json"

    def parse(
        self, stream: IO[Any], media_type: str | None = None, parser_context: Mapping[str, Any] | None = None
    ) -> Any:
        """Return the body as Python values, or raise `ParseError` or `PayloadTooLarge`."""
        limit = (parser_context or {}).get("max_body_bytes") or settings.DATA_UPLOAD_MAX_MEMORY_SIZE
        raw = stream.read(limit + 1)
        if len(raw) > limit:
            raise PayloadTooLarge(f"The body is larger than the limit of {limit} bytes.")
        value = decode_json(raw)
        try:
            # A lone surrogate ("\\ud800") is valid JSON but not valid text, so it cannot be stored or shown.
            json.dumps(value, ensure_ascii=False).encode()
        except UnicodeError as error:
            raise ParseError("The body is not valid UTF-8 text.") from error
        except RecursionError as error:
            raise ParseError("The body is nested too deeply.") from error
        return value


class MergePatchParser(BaseParser):
    """The type that many clients give a PATCH. The body means the same as with `application/json`."""

    media_type = "application/merge-patch+json"

    def parse(
        self, stream: IO[Any], media_type: str | None = None, parser_context: Mapping[str, Any] | None = None
    ) -> Any:
        """Delegate, because the OpenAPI document would list a subclass too."""
        return BoundedJSONParser().parse(stream, media_type, parser_context)
