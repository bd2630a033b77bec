"""A token issuer and a gRPC client for tests. Tokens are signed without product code."""

from __future__ import annotations

import json
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import grpc
from joserfc import jwt
from joserfc.jwk import ECKey
from pyzeebe.proto import gateway_pb2, gateway_pb2_grpc

from tests.polling import back_off
from tests.provisioning.backends.contract import TIMEOUT_SECONDS

# Instances wait at the only task, so tests can see which of them survived.
PROCESS = b"""<?xml version="1.0" encoding="UTF-8"?>
<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">
  <process id="waiting" isExecutable="true">
    <startEvent id="start"/>
    <sequenceFlow id="flow" sourceRef="start" targetRef="work"/>
    <serviceTask id="work"><extensionElements><zeebe:taskDefinition type="work"/></extensionElements></serviceTask>
  </process>
</definitions>"""


def make_key(kid: str) -> ECKey:
    return ECKey.generate_key("P-256", {"kid": kid, "use": "sig", "alg": "ES256"})


@dataclass
class Issuer:
    """A set of signing keys. The last one signs."""

    keys: list[ECKey] = field(default_factory=lambda: [make_key("first")])

    def jwks(self) -> dict[str, Any]:
        """Return the public keys, as a backend publishes them."""
        return {"keys": [key.as_dict(private=False) for key in self.keys]}

    def token(self, audience: str, *, key: ECKey | None = None, lifetime_seconds: int = 600, **claims: Any) -> str:
        """Return a token for an audience, signed by the newest key by default."""
        signer = key or self.keys[-1]
        now = int(time.time())
        content = {"iss": "https://issuer", "sub": "client", "aud": audience, "iat": now, "exp": now + lifetime_seconds}
        header = {"alg": "ES256", "kid": signer.as_dict(private=False)["kid"]}
        return jwt.encode(header, {**content, **claims}, signer)

    def bad_tokens(self, audience: str) -> dict[str, str | None]:
        """Return the tokens that an engine with this audience must refuse, by name."""
        return {
            "none": None,
            "garbage": "garbage",
            "of another cluster": self.token("00000000-0000-0000-0000-00000000beef/1"),
            "of an earlier token version": self.token(f"{audience}0"),
            "expired": self.token(audience, lifetime_seconds=-3600),
            "forged": self.token(audience, key=make_key("first")),
            "of an unknown key": self.token(audience, key=make_key("unknown")),
        }


class EngineClient:
    """A stock gRPC client over TLS that trusts one CA. `name` overrides the TLS name if DNS cannot resolve it."""

    def __init__(self, address: str, authority: Path, token: str, *, name: str = "") -> None:
        # By default gRPC backs off for up to two minutes after a few failed connections.
        options: list[tuple[str, str | int]] = [
            ("grpc.max_reconnect_backoff_ms", 250),
            ("grpc.initial_reconnect_backoff_ms", 250),
            ("grpc.use_local_subchannel_pool", 1),
        ]
        if name:
            options.append(("grpc.ssl_target_name_override", name))
        credentials = grpc.ssl_channel_credentials(authority.read_bytes())
        self._channel = grpc.secure_channel(address, credentials, options)
        self._gateway = gateway_pb2_grpc.GatewayStub(self._channel)
        self._token = token

    def __enter__(self) -> EngineClient:
        return self

    def __exit__(self, *_: object) -> None:
        self._channel.close()

    def probe(self, token: str | None, seconds: float = 60) -> str:
        """Request the topology and return the name of the gRPC status."""
        try:
            self._gateway.Topology(gateway_pb2.TopologyRequest(), metadata=_bearer(token), timeout=seconds)
        except grpc.RpcError as error:
            return str(error.code().name)
        return "OK"

    def await_ready(self, token: str = "") -> None:
        """Retry until a token is accepted. Routes and keys take a while to reach an engine."""
        started = time.monotonic()
        while (status := self.probe(token or self._token)) != "OK":
            assert time.monotonic() < started + TIMEOUT_SECONDS, status
            back_off(started, 0.1)

    def deploy(self) -> None:
        self.call("DeployResource", resources=[gateway_pb2.Resource(name="waiting.bpmn", content=PROCESS)])

    def create(self, *numbers: int) -> None:
        """Start an instance for each number."""
        for number in numbers:
            variables = json.dumps({"number": number})
            self.call("CreateProcessInstance", bpmnProcessId="waiting", version=-1, variables=variables)

    def list_waiting(self) -> set[int]:
        """Return the numbers of all instances and leave them waiting."""
        return self._handle_jobs("FailJob", retries=1)

    def complete_waiting(self) -> set[int]:
        """Complete all instances, and return their numbers."""
        return self._handle_jobs("CompleteJob")

    def activate(self, *, seconds: int) -> list[tuple[int, int]]:
        """Activate jobs for a short time, and return the number and the key of their instances."""
        batches = self.call(
            "ActivateJobs",
            type="work",
            worker="test",
            timeout=seconds * 1000,
            maxJobsToActivate=10_000,
            requestTimeout=-1,
        )
        return [
            (json.loads(job.variables)["number"], job.processInstanceKey) for batch in batches for job in batch.jobs
        ]

    def topology(self) -> Any:
        return self.call("Topology")

    def _handle_jobs(self, method: str, **fields: Any) -> set[int]:
        batches = self.call(
            "ActivateJobs", type="work", worker="test", timeout=600_000, maxJobsToActivate=1000, requestTimeout=-1
        )
        jobs = [job for batch in batches for job in batch.jobs]
        for job in jobs:
            self.call(method, jobKey=job.key, **fields)
        numbers = {json.loads(job.variables)["number"] for job in jobs}
        assert len(numbers) == len(jobs), "duplicate instance"
        return numbers

    def call(self, method: str, *, seconds: float = 60, **fields: Any) -> Any:
        request = getattr(gateway_pb2, f"{method}Request")(**fields)
        return getattr(self._gateway, method)(request, metadata=_bearer(self._token), timeout=seconds)


def _bearer(token: str | None) -> tuple[tuple[str, str], ...]:
    return (("authorization", f"Bearer {token}"),) if token is not None else ()
