"""The parts of the OpenAPI document that all operations share: authentication and error responses."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.urls import include, re_path
from drf_spectacular.extensions import OpenApiAuthenticationExtension, OpenApiSerializerExtension
from drf_spectacular.generators import SchemaGenerator
from rest_framework.serializers import CharField

from config.web.problems import CONTENT_TYPE
from config.web.view_paths import cluster_of
from tenants.api.etags import is_guarded
from tenants.auth import ORGANIZATION_HEADER
from tenants.roles import SCOPE_DESCRIPTIONS

OPERATOR_API = "/api/v1/operator/"
_WRITES = ("post", "put", "patch", "delete")

_NEAREST_TIME = {
    "type": "string",
    "format": "date-time",
    "nullable": True,
    "description": "For `time_not_restorable`: the nearest restorable time on that side; null if there is none.",
}
_PROBLEM_SCHEMA = {
    "type": "object",
    "description": "An error (RFC 9457). `code` is stable; further members depend on it.",
    "required": ["type", "title", "status", "detail", "code", "request_id"],
    "properties": {
        "type": {"type": "string", "description": "urn:flowplane:problem:<code>"},
        "title": {"type": "string", "description": "A short name for this kind of error."},
        "status": {"type": "integer", "description": "The HTTP status of the response."},
        "detail": {"type": "string", "description": "A human-readable message: what is wrong and what to do."},
        "code": {"type": "string", "description": "What is wrong, as a stable word for programs."},
        "request_id": {"type": "string", "description": "Quote it when you report the problem."},
        "field": {"type": "string", "description": "The request member that is invalid."},
        "errors": {"type": "object", "additionalProperties": True, "description": "All errors, by member."},
        "limit": {"type": "integer", "description": "If a limit was reached: how much is allowed."},
        "used": {"type": "integer", "description": "If a limit was reached: how much of it is in use."},
        "reason": {"type": "string", "description": "For `time_not_restorable`: why, such as `gap` or `future`."},
        "nearest_before": _NEAREST_TIME,
        "nearest_after": _NEAREST_TIME,
    },
    "additionalProperties": True,
}

_IDEMPOTENCY_PARAMETER = {
    "name": "Idempotency-Key",
    "in": "header",
    "required": False,
    "schema": {"type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[ -~]+$"},
    "description": "For two days, a repeated request with the same key returns the first response.",
}

_RETRY_AFTER = {"schema": {"type": "integer"}, "description": "Seconds to wait before the next request."}
_ETAG = {"schema": {"type": "string"}, "description": "For `If-Match` and `If-None-Match`."}

_ALWAYS = {"400": "The request is invalid.", "401": "Not signed in.", "403": "Not allowed."}
_MISSING = {"404": "The object or the organization does not exist."}
_ON_WRITES = {
    "409": "The object's current state does not allow this.",
    "413": "The body is too large.",
    "415": "The body is not JSON.",
    "422": "The idempotency key was used for another request.",
}
_OF_THE_VIEW = {
    "409": "The cluster has no history, its engine does not run, or no instance matches.",
    "422": "The search takes too long, or its answer is too large.",
}
_ON_REPAIRS = {"504": "The history did not confirm the request, and may have carried it out."}
_RETRYABLE = {
    "429": "Your organization has sent too many requests; see Retry-After.",
    "503": "Not available right now; see Retry-After.",
}


class BearerScheme(OpenApiAuthenticationExtension):  # type: ignore[no-untyped-call]
    """An access token of an API credential."""

    target_class = "tenants.auth.BearerAuthentication"
    name = "bearer"

    def get_security_definition(self, auto_schema: Any) -> dict[str, Any]:
        """Describe a token from /oauth/token."""
        return {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"}


class SessionScheme(OpenApiAuthenticationExtension):  # type: ignore[no-untyped-call]
    """The console's session."""

    target_class = "tenants.auth.ConsoleSessionAuthentication"
    name = "session"

    def get_security_definition(self, auto_schema: Any) -> dict[str, Any]:
        """Describe the console's cookie; writes also need the X-CSRFToken header."""
        return {"type": "apiKey", "in": "cookie", "name": "sessionid"}


class OperatorTokenScheme(OpenApiAuthenticationExtension):  # type: ignore[no-untyped-call]
    """An operator token."""

    target_class = "tenants.auth.operators.OperatorTokenAuthentication"
    name = "operatorToken"

    def get_security_definition(self, auto_schema: Any) -> dict[str, Any]:
        """Describe a token from the operator site."""
        return {"type": "http", "scheme": "bearer", "description": "Create one on the operator site."}


class OperatorSchemaGenerator(SchemaGenerator):
    """Writes the operator API's document, so that teams' generated clients stay without its routes."""

    def get_schema(self, request: Any = None, public: bool = False) -> Any:
        """Return the document."""
        self.patterns = [re_path(OPERATOR_API.removeprefix("/"), include("provisioning.api.operator.urls"))]
        document = super().get_schema(request, public)  # type: ignore[no-untyped-call]
        document["info"] |= {"title": "Flowplane for operators", "description": "Read the fleet, and act on it."}
        del document["components"]["securitySchemes"]["oauth2"]
        return document


class StrictBody(OpenApiSerializerExtension):  # type: ignore[no-untyped-call]
    """Documents the checks that the server applies to every request body."""

    target_class = "tenants.api.base.StrictSerializer"
    match_subclasses = True

    def map_serializer(self, auto_schema: Any, direction: Any) -> dict[str, Any]:
        """Forbid unknown members and empty strings. Required members are also required in a PATCH."""
        schema: dict[str, Any] = auto_schema._map_serializer(self.target, direction, bypass_extensions=True)
        for name, field in self.target.fields.items():
            if type(field) is CharField and not field.allow_blank:
                schema["properties"][name]["minLength"] = 1
        if required := sorted(name for name, field in self.target.fields.items() if field.required):
            schema["required"] = required
        return schema | {"additionalProperties": False}


def only_our_api(endpoints: list[tuple[Any, ...]], **_: Any) -> list[tuple[Any, ...]]:
    """Keep only the endpoints under /api/, dropping those that third-party apps mount elsewhere.

    The operator API's endpoints stay only in its own document, which has no others.
    """
    ours = [endpoint for endpoint in endpoints if endpoint[0].startswith("/api/")]
    return [endpoint for endpoint in ours if not endpoint[0].startswith(OPERATOR_API)] or ours


def describe_problems(result: dict[str, Any], generator: Any, **_: Any) -> dict[str, Any]:
    """Add what operations have in common: problem responses, headers, and the OAuth flow."""
    result.setdefault("components", {}).setdefault("schemas", {})["Problem"] = _PROBLEM_SCHEMA
    result["components"]["securitySchemes"]["oauth2"] = _oauth_scheme()
    views = {path: callback.cls for path, _regex, _method, callback in generator.endpoints}
    for path, operations in result["paths"].items():
        for method, operation in operations.items():
            is_write = method in _WRITES
            errors = _ALWAYS | _MISSING | (_ON_WRITES if is_write else {}) | _RETRYABLE
            if any(parameter["name"] == "as_of" for parameter in operation.get("parameters", ())):
                errors |= {"409": "This time cannot be restored."}
            is_of_view = cluster_of(path) is not None
            if is_of_view:
                errors |= _OF_THE_VIEW | (_ON_REPAIRS if is_write else {})
            if any(parameter["name"] == "Idempotency-Key" for parameter in operation.get("parameters", ())):
                errors["422"] = _ON_WRITES["422"]
            for status, description in errors.items():
                operation["responses"].setdefault(status, _response(description))
            if is_write and not is_of_view:
                operation.setdefault("parameters", []).append(_IDEMPOTENCY_PARAMETER)
            if not path.startswith(OPERATOR_API):
                _add_header(operation, ORGANIZATION_HEADER, "An organization's id. A token accepts only its own.")
            _describe_etags(operation, method, views[path])
            _complete(operation, result["components"]["schemas"])
    return result


def _add_header(operation: dict[str, Any], name: str, description: str) -> None:
    header = {"name": name, "in": "header", "schema": {"type": "string"}, "description": description}
    operation.setdefault("parameters", []).append(header)


def _describe_etags(operation: dict[str, Any], method: str, view: type) -> None:
    responses = operation["responses"]
    if method == "get" and "application/json" in responses["200"].get("content", ()):
        _add_header(operation, "If-None-Match", "The last response's ETag. Returns 304 if nothing has changed.")
        responses["200"].setdefault("headers", {})["ETag"] = _ETAG
        responses["304"] = {"description": "Nothing has changed."}
    if is_guarded(view, method.upper()):
        _add_header(operation, "If-Match", "The object's ETag. Returns 412 if it has changed since.")
    if any(it["name"] == "If-Match" for it in operation.get("parameters", ())):
        responses["412"] = _response("The object has changed since it was read.")


def _oauth_scheme() -> dict[str, Any]:
    scopes = {str(scope): text for scope, text in SCOPE_DESCRIPTIONS.items()}
    return {"type": "oauth2", "flows": {"clientCredentials": {"tokenUrl": settings.TOKEN_URL, "scopes": scopes}}}


def _complete(operation: dict[str, Any], schemas: dict[str, Any]) -> None:
    if {"bearer": []} in operation.get("security", ()):
        operation["security"].append({"oauth2": []})
    for status in operation["responses"].keys() & {"202", "429", "503"}:
        operation["responses"][status]["headers"] = {"Retry-After": _RETRY_AFTER}
    if body := operation.get("requestBody"):
        name = body["content"]["application/json"]["schema"]["$ref"].rpartition("/")[2]
        body["required"] = "required" in schemas[name]


def _response(description: str) -> dict[str, Any]:
    schema = {"$ref": "#/components/schemas/Problem"}
    return {"description": description, "content": {CONTENT_TYPE: {"schema": schema}}}
