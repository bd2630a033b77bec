"""A deployment's warnings reach clients of both protocols."""

import json

import pytest
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn.build import process, service_task, start


@pytest.mark.parametrize("count", [1, 150])
def test_warnings_are_a_member_in_rest_and_metadata_in_grpc(harness, rest, count):
    file = process(start(), *(service_task(f"grüße{it}", "io.camunda:slack:1") for it in range(count)))

    warnings = rest.http.post("deployments", files=[("resources", ("a.bpmn", file))]).json()["warnings"]
    request = pb.DeployResourceRequest(resources=[pb.Resource(name="a.bpmn", content=file)])
    response, call = harness.gateway.DeployResource.with_call(request)
    metadata = json.loads(dict(call.initial_metadata())["flowplane-warnings"])

    assert response.deployments[0].process.version == 1
    assert warnings[0].items() > {"resourceName": "a.bpmn", "elementId": "grüße0", "code": "NEEDS_WORKER"}.items()
    assert len(warnings) == min(count, 101)
    assert (metadata[0], metadata[-1]) == (warnings[0], warnings[-1])
    assert (warnings[-1]["code"] == "MORE_WARNINGS") == (count > 100)
