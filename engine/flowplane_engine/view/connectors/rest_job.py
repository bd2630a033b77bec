"""Does one job of the REST connector, and decides what the engine is told."""

from __future__ import annotations

from http import HTTPStatus
from http.client import responses
from typing import TYPE_CHECKING

from flowplane_engine.languages.feel import decode_json
from flowplane_engine.view.connectors import content
from flowplane_engine.view.connectors.content import read_context
from flowplane_engine.view.connectors.documents import store_document
from flowplane_engine.view.connectors.errors import RestCallFailed, Unusable
from flowplane_engine.view.connectors.jobs import ERROR_TYPE, ConnectorJob, Failure, JobReport
from flowplane_engine.view.connectors.rest_request import READING_METHODS, VARIABLES, make_request, read_method

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.connectors.rest_client import RestClient
    from flowplane_engine.view.node_client.client import NodeClient
    from flowplane_engine.view.outbound.http_client import Response


class RestJob(ConnectorJob):
    """Sends the request that the job's variables describe."""

    variable_names = VARIABLES
    url_path = ("url",)

    async def _work(self, client: RestClient, node: NodeClient, back_off_ms: int) -> JobReport:
        try:
            response = await self._call(client, node)
        except Unusable as fault:
            return self._report_failure(Failure.of_model(fault), {}, back_off_ms)
        except RestCallFailed as cause:
            return self._report_failure(self._describe_failure(cause), {}, back_off_ms)
        if response["status"] >= HTTPStatus.BAD_REQUEST:
            message = f"The server responded with {response['status']}."
            return self._report_failure(Failure(message, _describe_error(response)), response, back_off_ms)
        variables = self._map_result(response)
        return self._handle_error(response, variables, None) or self._complete(variables)

    def _describe_failure(self, cause: RestCallFailed) -> Failure:
        # The engine repeats the id of a document that it lacks.
        message = self._vault.mask(str(cause), "error")
        error = {"type": ERROR_TYPE, "code": str(int(cause.status)), "message": message}
        if cause.response is not None:
            error = _describe_error(self._describe_response(cause.response)) | error
        return Failure(message, error, cause.is_retryable)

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
        inputs: Json = self._vault.fill(variables, self._element.places)
        # The secrets in a body that is not sent must not be masked in the response.
        if read_method(inputs) not in READING_METHODS:
            inputs["body"] = self._vault.fill(body, self._element.places, ("body",))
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


def _describe_error(response: Json) -> Json:
    details = {"response": {name: response[name] for name in ("headers", "body", "masked") if name in response}}
    return {"type": ERROR_TYPE, "code": str(response["status"]), "message": response["reason"], "variables": details}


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
