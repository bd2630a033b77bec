"""Does one job of the REST connector, and decides what the engine is told."""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from http import HTTPStatus
from http.client import responses
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import msgspec

from flowplane_engine.bpmn.connector_expressions import compile_expression, evaluate
from flowplane_engine.core.mappings import MAX_RETRIES
from flowplane_engine.feel import EvaluationError, decode_json, encode_json
from flowplane_engine.feel.arithmetic import drop_scale
from flowplane_engine.http_connectors import content
from flowplane_engine.http_connectors.content import read_context, to_text
from flowplane_engine.http_connectors.errors import Unusable
from flowplane_engine.http_connectors.rest_request import make_request, read_target
from flowplane_engine.http_connectors.vault import Vault
from flowplane_engine.outbound.errors import RemoteFailed

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from flowplane_engine.contract.types import Json
    from flowplane_engine.http_connectors.commands import EngineCommands
    from flowplane_engine.http_connectors.rest_client import RestClient
    from flowplane_engine.http_connectors.secret_places import Places
    from flowplane_engine.outbound.sender import Response

_ERROR_TYPE: Final = "io.camunda.connector.api.error.ConnectorException"
_MAX_MESSAGE_LENGTH: Final = 4000
_MAX_ERROR_BYTES: Final = 64 * 1024


class TakenJob(msgspec.Struct, rename="camel"):
    """A job as the engine hands it out."""

    job_key: str
    process_instance_key: str
    process_definition_key: str
    process_definition_id: str
    element_id: str
    custom_headers: dict[str, str]
    retries: int
    variables: msgspec.Raw


class JobReport(NamedTuple):
    """The end of a job's route, and the request's body."""

    action: str
    body: Json

    @classmethod
    def fail(cls, message: str, retries: int = 0, back_off_ms: int = 0, variables: Json | None = None) -> JobReport:
        """Return a failure. Without retries, it is an incident."""
        body = {"errorMessage": message[:_MAX_MESSAGE_LENGTH], "retries": retries, "retryBackOff": back_off_ms}
        return cls("failure", body | {"variables": variables or {}})


class RestJob:
    """The model's expressions only see what is masked, so they cannot bring a secret into a variable."""

    def __init__(
        self, job: TakenJob, places: Places | None, secrets: Mapping[str, str], read_clock: Callable[[], int]
    ) -> None:
        self._job = job
        self._headers = job.custom_headers
        self._places = places or Counter()
        self._secrets = secrets
        self._read_clock = read_clock
        self._retry_after_ms = 0

    def find_host(self) -> str:
        """Return where the request goes, or "" if that is not valid."""
        with suppress(Unusable, EvaluationError, RecursionError):
            url = decode_json(bytes(self._job.variables)).get("url")
            return read_target(Vault(self._secrets).fill(url, self._places, ("url",))).origin
        return ""

    async def run(self, client: RestClient, engine: EngineCommands) -> JobReport:
        """Make the call. A fault of the model is an incident at once, because each retry would call again."""
        try:
            back_off_ms = self._check_headers()
            response, error, retries = None, None, max(self._job.retries - 1, 0)
            try:
                response = await self._call(client, engine)
            except (Unusable, RemoteFailed) as failure:
                error = {"type": _ERROR_TYPE, "code": None, "message": (message := str(failure))}
                retries = retries if isinstance(failure, RemoteFailed) else 0
            if response and response["status"] >= HTTPStatus.BAD_REQUEST:
                error, message = _describe_error(response), f"The server responded with {response['status']}."
            variables = self._map_result(response) if response and not error else {}
            if report := self._handle_error(response or {}, variables, error):
                return report
            if not error:
                return JobReport("completion", {"variables": variables})
            if len(encode_json(error)) > _MAX_ERROR_BYTES:
                error.pop("variables", None)
            return JobReport.fail(message, retries, max(back_off_ms, self._retry_after_ms), {"error": error})
        except Unusable as failure:
            return JobReport.fail(str(failure))
        except (EvaluationError, RecursionError):
            return JobReport.fail("The request or its response is nested too deeply, or has too large a number.")

    def _check_headers(self) -> int:
        """Return the pause before a retry. What cannot be read is found before anything is sent."""
        for name in ("resultExpression", "errorExpression"):
            try:
                compile_expression(self._headers.get(name, ""))
            except EvaluationError as error:
                raise Unusable(f"The {name} cannot be read: {error}") from None
        text = self._headers.get("retryBackoff", "")
        return content.read_duration(self._evaluate("retryBackoff", {}) if text[:1] == "=" else text, "retryBackoff")

    async def _call(self, client: RestClient, engine: EngineCommands) -> Json:
        job, vault = self._job, Vault(self._secrets)
        try:
            inputs = vault.fill(decode_json(bytes(job.variables)), self._places)
            response = await client.call(await make_request(inputs, engine), inputs, vault)
        except RemoteFailed as failure:
            # The engine repeats the id of a document that it lacks.
            raise RemoteFailed(vault.mask(str(failure))) from None
        self._retry_after_ms = round(response.retry_after_seconds * 1000)
        vault.hide_all()
        headers = vault.mask(_read_headers(response, groups=content.is_true(inputs.get("groupSetCookieHeaders"))))
        kind, body, document = response.headers.get(b"content-type", b"").decode("latin-1"), None, None
        if content.is_true(inputs.get("storeResponse")) and response.status < HTTPStatus.BAD_REQUEST:
            document = await engine.store_document(
                content.FilePart("response", vault.mask_file(response.body), vault.mask(kind)),
                processDefinitionId=job.process_definition_id,
                processInstanceKey=job.process_instance_key,
            )
        else:
            body = vault.mask(content.decode_body(response.body, kind))
        reason = responses.get(response.status, "")
        return {"status": response.status, "headers": headers, "body": body, "reason": reason, "document": document}

    def _map_result(self, response: Json) -> Json:
        name = self._headers.get("resultVariable", "").strip()
        mapped = self._evaluate("resultExpression", response | {"response": response})
        return ({name: response} if name else {}) | read_context(mapped, "resultExpression")

    def _handle_error(self, response: Json, variables: Json, error: Json | None) -> JobReport | None:
        # Models find the mapped variables by their names, or within `response`.
        visible = {**response, **variables, "response": variables | response, "job": {"retries": self._job.retries}}
        visible["error"] = error or variables.get("error")
        if not (result := read_context(self._evaluate("errorExpression", visible), "errorExpression")):
            return None
        message = to_text(result.get("errorMessage", result.get("message")))[:_MAX_MESSAGE_LENGTH]
        given, retries = (
            read_context(result.get("variables"), "an error's variables"),
            drop_scale(result.get("retries") or 0),
        )
        match result.get("errorType", "bpmnError"):
            case "bpmnError" if code := to_text(result.get("errorCode", result.get("code"))):
                return JobReport("error", {"errorCode": code, "errorMessage": message, "variables": given})
            case "jobError" if type(retries) is int:
                back_off_ms = content.read_duration(result.get("retryBackoff"), "retryBackoff")
                return JobReport.fail(
                    message, min(max(retries, 0), MAX_RETRIES), back_off_ms, {"error": message} | given
                )
            case "ignoreError":
                return JobReport("completion", {"variables": given})
        raise Unusable("The errorExpression must give null, ignoreError, bpmnError with a code, or a valid jobError.")

    def _evaluate(self, name: str, variables: Json) -> Any:
        try:
            return evaluate(self._headers.get(name, ""), variables, self._read_clock())
        except EvaluationError as error:
            raise Unusable(f"The {name} has failed: {error}") from None


def _describe_error(response: Json) -> Json:
    details = {"response": {"headers": response["headers"], "body": response["body"]}}
    return {"type": _ERROR_TYPE, "code": str(response["status"]), "message": response["reason"], "variables": details}


def _read_headers(response: Response, *, groups: bool) -> Json:
    headers: Json = {}
    for name, value in ((name.decode(), value.decode("latin-1")) for name, value in response.fields):
        if groups and name.lower() == "set-cookie":
            headers.setdefault(name, []).append(value)
        else:
            headers.setdefault(name, value)
    return headers
