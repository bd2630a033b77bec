"""What the jobs of all connectors share: their secrets, their retries and their error expression."""

from __future__ import annotations

from abc import ABC, abstractmethod
from contextlib import suppress
from typing import TYPE_CHECKING, Any, ClassVar, Final, NamedTuple

import msgspec

from flowplane_engine.core.flow.mappings import MAX_RETRIES
from flowplane_engine.languages.bpmn.connector_expressions import compile_expression, evaluate
from flowplane_engine.languages.feel import EvaluationError, decode_json, encode_json
from flowplane_engine.languages.feel.arithmetic import drop_scale
from flowplane_engine.view.connectors import content
from flowplane_engine.view.connectors.content import read_context, to_text
from flowplane_engine.view.connectors.errors import Unusable
from flowplane_engine.view.connectors.rest_request import read_target
from flowplane_engine.view.connectors.vault import Vault

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.connectors.catalogue import CallingElement
    from flowplane_engine.view.connectors.rest_client import RestClient
    from flowplane_engine.view.connectors.state import ConnectorState
    from flowplane_engine.view.node_client.client import NodeClient
    from flowplane_engine.view.node_client.commands import JobOutcome

ERROR_TYPE: Final = "io.camunda.connector.api.error.ConnectorException"
_MAX_MESSAGE_LENGTH: Final = 4000
_MAX_ERROR_BYTES: Final = 64 * 1024


class TakenJob(msgspec.Struct, rename="camel"):
    """A job as the engine hands it out."""

    job_key: str
    type: str
    process_instance_key: str
    process_definition_key: str
    process_definition_id: str
    element_id: str
    element_instance_key: str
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


class Failure(NamedTuple):
    """Why a call has failed: the sentence for its incident, and the variable `error` for the model."""

    message: str
    error: Json
    is_retryable: bool = True

    @classmethod
    def with_code(cls, code: str | None, message: str, *, is_retryable: bool) -> Failure:
        """Return a failure without a response."""
        return cls(message, {"type": ERROR_TYPE, "code": code, "message": message}, is_retryable)

    @classmethod
    def of_model(cls, cause: Unusable) -> Failure:
        """With a code, a model would take its own fault for that of the server."""
        return cls.with_code(None, str(cause), is_retryable=False)

    @property
    def variables(self) -> Json:
        """The variables of the failed job. A large response is left out."""
        is_large = len(encode_json(self.error)) > _MAX_ERROR_BYTES
        return {"error": {name: it for name, it in self.error.items() if name != "variables" or not is_large}}


class ConnectorJob(ABC):
    """The model's expressions only see what is masked, so they cannot bring a secret into a variable.

    Attributes:
        variable_names: those that a job of this connector needs.
    """

    variable_names: ClassVar[tuple[str, ...]]

    def __init__(self, job: TakenJob, element: CallingElement, state: ConnectorState) -> None:
        self._job = job
        self._headers = job.custom_headers
        self._element = element
        self._secrets = state.settings.read_values()
        self._vault = Vault(self._secrets, state.settings.list_marked_settings())
        self._maskings = state.maskings
        self._read_clock = state.follower.estimate_now
        self._follower = state.follower
        self._retry_after_ms = 0

    @property
    @abstractmethod
    def url_path(self) -> tuple[str, ...]:
        """Where the job's variables have the server's address."""

    def find_host(self) -> str:
        """Return where the request goes, or "" if that is not valid."""
        with suppress(Unusable, EvaluationError, RecursionError):
            url = decode_json(bytes(self._job.variables))
            for name in self.url_path:
                url = url.get(name) if isinstance(url, dict) else None
            return read_target(Vault(self._secrets).fill(url, self._element.places, self.url_path)).origin
        return ""

    async def run(self, client: RestClient, node: NodeClient) -> JobReport:
        """Make the call. A fault of the model is an incident at once, because each retry would call again."""
        try:
            return await self._work(client, node, self._check_headers())
        except Unusable as failure:
            return JobReport.fail(str(failure))
        except EvaluationError, RecursionError:
            return JobReport.fail("The request or its response is nested too deeply, or has too large a number.")
        finally:
            job = self._job
            self._maskings.record(
                job.process_definition_id, job.element_id, self._vault.masked_parts, self._read_clock()
            )

    @abstractmethod
    async def _work(self, client: RestClient, node: NodeClient, back_off_ms: int) -> JobReport:
        """Return how the job has ended. `back_off_ms` is the model's pause before a retry."""

    def _complete(self, variables: Json) -> JobReport:
        """Return the report that ends the element."""
        return JobReport("completion", {"variables": variables})

    def _report_failure(self, failure: Failure, response: Json, back_off_ms: int) -> JobReport:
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
                return self._complete(given)
        raise Unusable("The errorExpression must give null, ignoreError, bpmnError with a code, or a valid jobError.")

    def _evaluate(self, name: str, variables: Json) -> Any:
        platform = self._follower.cluster_variables.platform
        try:
            return evaluate(self._headers.get(name, ""), variables, self._read_clock(), platform=platform)
        except EvaluationError as error:
            raise Unusable(f"The {name} has failed: {error}") from None
