"""The client with which a region's self-test uses its temporary cluster. It never talks to a team's cluster."""

from __future__ import annotations

import http.client
import json
import ssl
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from http import HTTPStatus

from urllib3 import encode_multipart_formdata
from urllib3.connection import HTTPSConnection
from urllib3.exceptions import HTTPError

from common.errors import Temporary
from provisioning.backends.engine.client import NodeResponse
from provisioning.backends.engine.endpoint import connect

_TIMEOUT_SECONDS = 10.0
_MODEL = """<?xml version="1.0" encoding="UTF-8"?>
<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">
  <process id="self-test" isExecutable="true">
    <startEvent id="start"/>
    <sequenceFlow id="flow" sourceRef="start" targetRef="wait"/>
    <serviceTask id="wait"><extensionElements><zeebe:taskDefinition type="wait"/></extensionElements></serviceTask>
  </process>
</definitions>"""


class CertificateRejected(Temporary):
    """A server answers at the address, but not with a valid certificate of this cluster."""


@dataclass(frozen=True, slots=True)
class SampleClient:
    """A REST client with one model, whose instances wait forever. Its methods raise `Temporary`."""

    address: str
    authority: str
    issue_token: Callable[[], str]
    edge: tuple[str, int] | None = None

    def shake_hands(self) -> None:
        """Connect, and verify the certificate."""
        self._connect().close()

    def start_instance(self) -> int:
        """Deploy the model, start an instance, and return its key."""
        form, content_type = encode_multipart_formdata({"resources": ("self-test.bpmn", _MODEL)})
        _require(self._send("POST", "deployments", form, content_type), HTTPStatus.OK)
        response = self._send("POST", "process-instances", json.dumps({"processDefinitionId": "self-test"}).encode())
        _require(response, HTTPStatus.OK)
        return int(response.content["processInstanceKey"])

    def has_instance(self, key: int) -> bool:
        """Return whether an instance is running. This sends a command, because a search would ask the history."""
        response = self._send("PUT", f"element-instances/{key}/variables", b'{"variables": {"seen": true}}')
        _require(response, HTTPStatus.NO_CONTENT, HTTPStatus.NOT_FOUND)
        return response.status == HTTPStatus.NO_CONTENT

    def _connect(self) -> HTTPSConnection:
        try:
            return connect(self.address, authority=self.authority, seconds=_TIMEOUT_SECONDS, edge=self.edge)
        except ssl.SSLCertVerificationError as error:
            reason = error.verify_message.rstrip(".")
            raise CertificateRejected(f"Clients reject the certificate at {self.address}: {reason}.") from error
        except (OSError, HTTPError) as error:
            raise Temporary(f"{self.address} accepts no TLS connection: {error.__cause__ or error}.") from error

    def _send(self, method: str, path: str, body: bytes, content_type: str = "application/json") -> NodeResponse:
        headers = {"Host": self.address, "Authorization": f"Bearer {self.issue_token()}", "Content-Type": content_type}
        with closing(self._connect()) as connection:
            try:
                connection.request(method, f"/v2/{path}", body, headers)
                response = connection.getresponse()
            except (OSError, HTTPError, http.client.HTTPException) as error:
                raise Temporary(f"{self.address} did not respond: {type(error).__name__}.") from error
            return NodeResponse(response.status, response.data)


def _require(response: NodeResponse, *statuses: HTTPStatus) -> None:
    if response.status not in statuses:
        raise Temporary(f"The engine has answered a client with the status {response.status}.")
