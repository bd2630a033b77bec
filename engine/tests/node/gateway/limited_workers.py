"""Workers whose credentials are limited to job types, and the cluster that they call."""

import re
from itertools import count
from uuid import uuid4

import grpc
import httpx
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.node.gateway.protocol import gateway, path_of
from flowplane_engine.protocol.requests import Scope
from tests.node.camunda7.client import Api, external, model, typed
from tests.node.gateway.tokens import AUDIENCE

from flowplane_shared.job_types import WRITE_SCOPE, name_revocation

DENIED = grpc.StatusCode.PERMISSION_DENIED
# The token also claims every scope that would bypass its list.
CLAIMED_SCOPES = " ".join(set(Scope) - {Scope.PUBLISH})
WORKER = {"workerId": "ada"}
BODIES = {
    "POST /jobs/{key}/completion": {},
    "POST /jobs/{key}/failure": {"retries": 1},
    "POST /jobs/{key}/error": {"errorCode": "LATE"},
    "PATCH /jobs/{key}": {"changeset": {"retries": 2, "timeout": 60_000}},
    "POST /external-task/{id}/complete": WORKER,
    "POST /external-task/{id}/failure": WORKER,
    "POST /external-task/{id}/bpmnError": WORKER | {"errorCode": "LATE"},
    "POST /external-task/{id}/lock": WORKER | {"lockDuration": 60_000},
    "POST /external-task/{id}/extendLock": WORKER | {"newDuration": 60_000},
}
_revocation_numbers = count(1)


class Site:
    """A cluster, of which a limited worker calls the last node. Its jobs are on the first node's partition."""

    def __init__(self, nodes, issuer, stack):
        self.nodes = nodes
        self.issuer = issuer
        self.owner = stack.enter_context(Api(nodes[0].port, retries=True))
        self.owner.http.headers["authorization"] = f"Bearer {issuer.token()}"
        address = f"127.0.0.1:{nodes[-1].port}"
        self.address = address
        self.http = stack.enter_context(httpx.Client(base_url=f"http://{address}", timeout=100, trust_env=False))
        self.channel = stack.enter_context(grpc.insecure_channel(address))

    def ask_for_flowplane(self, method, client_id, **body):
        token = self.issuer.token(aud=f"{AUDIENCE}/view", scope=f"workflows:read {WRITE_SCOPE}")
        headers = {"authorization": f"Bearer {token}"}
        return self.http.request(method, f"/view/v1/job-type-lists/{client_id}", json=body or None, headers=headers)

    def revoke_lists(self, client_id, min_revision):
        number = next(_revocation_numbers)
        items = f"{name_revocation(client_id, min_revision)}:{number}"
        for node in self.nodes:
            assert node.request(f"/revocations?after=0&through={number}&items={items}", "POST")[0] == 200

    def deploy(self):
        """Return the type of a new process's job."""
        job_type = f"t{uuid4().hex}"
        self.owner.deploy(model(job_type, external(job_type)))
        return job_type

    def start(self, job_type):
        while True:
            instance = self.owner.start(job_type, variables={"scan": typed("File", "aGk=", filename="a")})
            if partition_of_key(int(instance)) == 1:
                return instance
            self.owner.send("DELETE", f"process-instance/{instance}")

    def lock(self, job_type):
        """Return a new job, which a worker has locked."""
        self.start(job_type)
        (task,) = self.owner.fetch(job_type)
        return task


class Worker:
    def __init__(self, site, *job_types):
        self.site = site
        self.client_id = f"fpc_{uuid4().hex[:20]}"
        token = site.issuer.token(aud=f"{AUDIENCE}/listed", sub=self.client_id, scope=CLAIMED_SCOPES)
        self.headers = {"authorization": f"Bearer {token}"}
        if job_types:
            self.limit(*job_types)

    def limit(self, *job_types, **members):
        stored = self.site.ask_for_flowplane("PUT", self.client_id, job_types=job_types, **members)
        return stored.raise_for_status().json()["revision"]

    def read_list(self):
        return self.site.ask_for_flowplane("GET", self.client_id).json()["job_types"]

    def send(self, method, path, body=None):
        return self.site.http.request(method, path, json=body, headers=self.headers)

    def call(self, method, **fields):
        """Begin a gRPC call, with those of the fields that its request has."""
        kind = getattr(gateway, method.input_type.name)
        request = kind(**{name: value for name, value in fields.items() if name in kind.DESCRIPTOR.fields_by_name})
        call = self.site.channel.unary_stream(path_of(method))
        return call(request.SerializeToString(), metadata=list(self.headers.items()), timeout=100)

    def poll(self, job_type, wait_ms=-1):
        body = {"type": job_type, "timeout": 600_000, "maxJobsToActivate": 1, "requestTimeout": wait_ms}
        return self.send("POST", "/v2/jobs/activation", body)

    def fetch(self, *job_types, wait_ms=0):
        topics = [{"topicName": job_type, "lockDuration": 600_000} for job_type in job_types]
        body = WORKER | {"maxTasks": 1, "topics": topics, "asyncResponseTimeout": wait_ms}
        return self.send("POST", "/engine-rest/external-task/fetchAndLock", body)

    def try_operation(self, operation, task):
        """Return whether an operation on a job, or on its type, succeeds. Any failure must be a denial."""
        job_type = task["topicName"]
        if isinstance(operation, tuple):
            response = self._request(*operation, task)
            assert response.status_code in (200, 204, 403), (operation, response.text)
            return response.is_success
        fields = {"jobKey": int(task["id"]), "type": job_type, "worker": "ada", "errorCode": "LATE", "retries": 1}
        call = self.call(operation, **fields, timeout=60_000, maxJobsToActivate=1, requestTimeout=-1)
        try:
            next(call, None)
        except grpc.RpcError as error:
            assert error.code() is DENIED, (operation.name, error)  # noqa: PT017
            return False
        finally:
            call.cancel()
        return True

    def _request(self, prefix, route, task):
        if route.path == "/jobs/activation":
            return self.poll(task["topicName"])
        if route.path == "/external-task/fetchAndLock":
            return self.fetch(task["topicName"])
        key = task["processInstanceId"] if route.path.startswith(("/process-instance", "/execution")) else task["id"]
        path = re.sub(r"\{[^}]+\}", key, route.path.replace("{name}", "scan"))
        return self.send(route.method, prefix + path, BODIES.get(route.name))
