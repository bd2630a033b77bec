"""Does one job of the REST connector, and decides what the engine is told."""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from http import HTTPStatus
from http.client import responses
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import msgspec

from flowplane_engine.core.flow.mappings import MAX_RETRIES
from flowplane_engine.languages.bpmn.connector_expressions import compile_expression, evaluate
from flowplane_engine.languages.feel import EvaluationError, decode_json, encode_json
from flowplane_engine.languages.feel.arithmetic import drop_scale
from flowplane_engine.view.connectors import content
from flowplane_engine.view.connectors.content import read_context, to_text
from flowplane_engine.view.connectors.documents import store_document
from flowplane_engine.view.connectors.errors import RestCallFailed, Unusable
from flowplane_engine.view.connectors.rest_request import READING_METHODS, make_request, read_method, read_target
from flowplane_engine.view.connectors.vault import Vault

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.connectors.rest_client import RestClient
    from flowplane_engine.view.connectors.secret_places import Places
    from flowplane_engine.view.connectors.state import ConnectorState
    from flowplane_engine.view.node_client.client import NodeClient
    from flowplane_engine.view.node_client.commands import JobOutcome
    from flowplane_engine.view.outbound.http_client import Response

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
    """How a job has ended, and the body of the command that reports it."""

    action: JobOutcome
    body: Json

    @classmethod
    def fail(cls, message: str, retries: int = 0, back_off_ms: int = 0, variables: Json | None = None) -> JobReport:
        """Return a failure. Without retries, it is an incident."""
        body = {"errorMessage": message[:_MAX_MESSAGE_LENGTH], "retries": retries, "retryBackOff": back_off_ms}
        return cls("failure", body | {"variables": variables or {}})


class _Failure(NamedTuple):
    """Why a call has failed: the sentence for its incident, and the variable `error` for the model."""

    message: str
    error: Json
    is_retryable: bool = True

    @property
    def variables(self) -> Json:
        """The variables of the failed job. A large response is left out."""
        is_large = len(encode_json(self.error)) > _MAX_ERROR_BYTES
        return {"error": {name: it for name, it in self.error.items() if name != "variables" or not is_large}}


class RestJob:
    """The model's expressions only see what is masked, so they cannot bring a secret into a variable."""

    def __init__(self, job: TakenJob, places: Places | None, state: ConnectorState) -> None:
        self._job = job
        self._headers = job.custom_headers
        self._places = places or Counter()
        self._secrets = state.settings.read_values()
        self._vault = Vault(self._secrets, state.settings.list_marked_settings())
        self._maskings = state.maskings
        self._read_clock = state.follower.estimate_now
        self._follower = state.follower
        self._retry_after_ms = 0

    def find_host(self) -> str:
        """Return where the request goes, or "" if that is not valid."""
        with suppress(Unusable, EvaluationError, RecursionError):
            url = decode_json(bytes(self._job.variables)).get("url")
            return read_target(Vault(self._secrets).fill(url, self._places, ("url",))).origin
        return ""

    async def run(self, client: RestClient, node: NodeClient) -> JobReport:
        """Make the call. A fault of the model is an incident at once, because each retry would call again."""
        try:
            back_off_ms = self._check_headers()
            try:
                response = await self._call(client, node)
            except (Unusable, RestCallFailed) as cause:
                return self._report_failure(self._describe_failure(cause), {}, back_off_ms)
            if response["status"] >= HTTPStatus.BAD_REQUEST:
                message = f"The server responded with {response['status']}."
                return self._report_failure(_Failure(message, _describe_error(response)), response, back_off_ms)
            variables = self._map_result(response)
            return self._handle_error(response, variables, None) or JobReport("completion", {"variables": variables})
        except Unusable as failure:
            return JobReport.fail(str(failure))
        except (EvaluationError, RecursionError):
            return JobReport.fail("The request or its response is nested too deeply, or has too large a number.")
        finally:
            job = self._job
            self._maskings.record(
                job.process_definition_id, job.element_id, self._vault.masked_parts, self._read_clock()
            )

    def _describe_failure(self, cause: Unusable | RestCallFailed) -> _Failure:
        if isinstance(cause, Unusable):
            # With a code, a model would take its own fault for that of the server.
            return _Failure(str(cause), {"type": _ERROR_TYPE, "code": None, "message": str(cause)}, is_retryable=False)
        # The engine repeats the id of a document that it lacks.
        message = self._vault.mask(str(cause), "error")
        error = {"type": _ERROR_TYPE, "code": str(int(cause.status)), "message": message}
        if cause.response is not None:
            error = _describe_error(self._describe_response(cause.response)) | error
        return _Failure(message, error, cause.is_retryable)

    def _report_failure(self, failure: _Failure, response: Json, back_off_ms: int) -> JobReport:
        try:
            if report := self._handle_error(response, {}, failure.error):
                return report
        except Unusable as fault:
            return JobReport.fail(f"{failure.message} {fault}", variables=failure.variables)
        if failure.is_retryable:
            retries = max(self._job.retries - 1, 0)
        else:
            retries = 0
        return JobReport.fail(failure.message, retries, max(back_off_ms, self._retry_after_ms), failure.variables)

    def _check_headers(self) -> int:
        """Return the pause before a retry. What cannot be read is found before anything is sent."""
        for name in ("resultExpression", "errorExpression"):
            try:
                compile_expression(self._headers.get(name, ""))
            except EvaluationError as error:
                raise Unusable(f"The {name} cannot be read: {error}") from None
        text = self._headers.get("retryBackoff", "")
        return content.read_duration(self._evaluate("retryBackoff", {}) if text[:1] == "=" else text, "retryBackoff")

    async def _call(self, client: RestClient, node: NodeClient) -> Json:
        inputs = self._read_inputs()
        response = await client.call(await make_request(inputs, node), inputs, self._vault)
        self._retry_after_ms = round(response.retry_after_seconds * 1000)
        groups = content.is_true(inputs.get("groupSetCookieHeaders"))
        if not content.is_true(inputs.get("storeResponse")) or response.status >= HTTPStatus.BAD_REQUEST:
            return self._describe_response(response, groups=groups)
        result = self._describe_response(response._replace(body=b""), groups=groups)
        result["document"] = await store_document(
            node,
            content.FilePart("response", response.body, _read_content_type(response)),
            self._vault,
            processDefinitionId=self._job.process_definition_id,
            processInstanceKey=self._job.process_instance_key,
        )
        return result | self._vault.describe_masked()

    def _read_inputs(self) -> Json:
        variables = decode_json(bytes(self._job.variables))
        body = variables.pop("body", None)
        inputs: Json = self._vault.fill(variables, self._places)
        # The secrets in a body that is not sent must not be masked in the response.
        if read_method(inputs) not in READING_METHODS:
            inputs["body"] = self._vault.fill(body, self._places, ("body",))
        return inputs

    def _describe_response(self, response: Response, *, groups: bool = False) -> Json:
        vault = self._vault
        vault.hide_all()
        return {
            "status": response.status,
            "headers": vault.mask(_read_headers(response, groups=groups), "headers"),
            "body": vault.mask(content.decode_body(response.body, _read_content_type(response)), "body"),
            "reason": responses.get(response.status, ""),
            "document": None,
            **vault.describe_masked(),
        }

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
        given = read_context(result.get("variables"), "an error's variables")
        retries = drop_scale(result.get("retries") or 0)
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
        platform = self._follower.cluster_variables.platform
        try:
            return evaluate(self._headers.get(name, ""), variables, self._read_clock(), platform=platform)
        except EvaluationError as error:
            raise Unusable(f"The {name} has failed: {error}") from None


def _describe_error(response: Json) -> Json:
    details = {"response": {name: response[name] for name in ("headers", "body", "masked") if name in response}}
    return {"type": _ERROR_TYPE, "code": str(response["status"]), "message": response["reason"], "variables": details}


def _read_content_type(response: Response) -> str:
    return response.headers.get(b"content-type", b"").decode("latin-1")


def _read_headers(response: Response, *, groups: bool) -> Json:
    headers: Json = {}
    for name, value in ((name.decode(), value.decode("latin-1")) for name, value in response.fields):
        if groups and name.lower() == "set-cookie":
            headers.setdefault(name, []).append(value)
        else:
            headers.setdefault(name, value)
    return headers
