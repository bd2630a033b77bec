"""A customer's program: it runs one order over REST with the official Python SDK, configured by its environment.

Its argument becomes part of every name and value that the engine sees.
"""

import sys
from contextlib import suppress
from io import BytesIO
from pathlib import Path
from uuid import uuid4

from camunda_orchestration_sdk import CamundaClient, errors, models, types

MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
    xmlns:zeebe="http://camunda.org/schema/zeebe/1.0" id="file" targetNamespace="urn:tests">
  <process id="{mark}" isExecutable="true">
    <startEvent id="begin"/>
    <sequenceFlow id="to-pack" sourceRef="begin" targetRef="pack"/>
    <serviceTask id="pack"><extensionElements><zeebe:taskDefinition type="{mark}"/></extensionElements></serviceTask>
    <sequenceFlow id="to-approve" sourceRef="pack" targetRef="approve"/>
    <userTask id="approve">
      <extensionElements>
        <zeebe:userTask/><zeebe:assignmentDefinition assignee="=packer"/>
        <zeebe:taskListeners><zeebe:taskListener eventType="assigning" type="{mark}"/></zeebe:taskListeners>
      </extensionElements>
    </userTask>
  </process>
</definitions>"""
DECISION = """<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="{mark}-file">
  <decision id="{mark}"><literalExpression><text>"{mark}"</text></literalExpression></decision>
</definitions>"""


def run_order(client, mark):
    model = Path(f"{mark}.bpmn")
    model.write_text(MODEL.format(mark=mark))
    client.deploy_resources_from_files([model])
    creation = {"processDefinitionId": mark, "variables": {"customer": mark}, "tags": [f"of:{mark}"]}
    headers = client.client.get_httpx_client().headers
    headers["Idempotency-Key"] = f"{mark}-{uuid4()}"
    instance = client.create_process_instance(data=models.ProcessCreationById.from_dict(creation))
    assert client.create_process_instance(data=models.ProcessCreationById.from_dict(creation)) == instance
    del headers["Idempotency-Key"]
    with suppress(errors.ConflictError):
        # Its refusal names the process.
        client.delete_resource(instance.process_definition_key, data=None)

    activation = {"type": mark, "worker": mark, "timeout": 60_000, "maxJobsToActivate": 1, "requestTimeout": 20_000}
    (job,) = client.activate_jobs(data=models.JobActivationRequest.from_dict(activation)).jobs
    assert job.variables.to_dict() == {"customer": mark}
    client.complete_job(job.job_key, data=models.JobCompletionRequest.from_dict({"variables": {"packer": mark}}))
    (job,) = client.activate_jobs(data=models.JobActivationRequest.from_dict(activation)).jobs
    result = {"type": "userTask", "corrections": {"candidateGroups": [mark]}}
    client.complete_job(job.job_key, data=models.JobCompletionRequest.from_dict({"result": result}))

    search = {"filter": {"processInstanceKey": instance.process_instance_key, "state": "CREATED"}}
    (task,) = client.search_user_tasks(data=models.UserTaskSearchQuery.from_dict(search)).items
    assert task.assignee == mark
    completion = models.UserTaskCompletionRequest.from_dict({"variables": {"note": mark}})
    client.complete_user_task(task.user_task_key, data=completion)
    assert client.search_user_tasks(data=models.UserTaskSearchQuery.from_dict(search)).items == []

    own = {"filter": {"processDefinitionId": mark, "variables": [{"name": "customer", "value": f'"{mark}"'}]}}
    found = client.search_process_instances(data=models.ProcessInstanceSearchQuery.from_dict(own)).items
    assert [it.state for it in found if it.process_instance_key == instance.process_instance_key] == ["COMPLETED"]
    variables = client.search_variables(data=models.VariableSearchQuery.from_dict({"filter": {"value": f'"{mark}"'}}))
    assert mark in client.get_variable(variables.items[0].variable_key).value

    # A rejection quotes the request, and must not be logged either.
    with suppress(errors.UnexpectedStatus):
        unknown = {"processDefinitionId": f"{mark}-unknown"}
        client.create_process_instance(data=models.ProcessCreationById.from_dict(unknown))


def decide_and_clean_up(client, mark):
    (file := Path(f"{mark}.dmn")).write_text(DECISION.format(mark=mark))
    client.deploy_resources_from_files([file])
    decision = {"decisionDefinitionId": mark}
    client.evaluate_decision(data=models.DecisionEvaluationByID.from_dict(decision))
    assert client.search_decision_instances(
        data=models.DecisionInstanceSearchQuery.from_dict({"filter": decision})
    ).items
    assert client.evaluate_expression(data=models.ExpressionEvaluationRequest(f'="{mark}"')).result == mark
    unused = models.ProcessInstanceDeletionBatchOperationRequest.from_dict({"filter": {"businessId": f"{mark}-unused"}})
    client.delete_process_instances_batch_operation(data=unused)


def store_document(client, mark):
    metadata = models.DocumentMetadata.from_dict({"customProperties": {"note": mark}})
    upload = models.CreateDocumentData(types.File(BytesIO(mark.encode()), mark), metadata)
    stored = client.create_document(data=upload).document_id
    assert client.get_document(stored).payload.read() == mark.encode()
    client.create_document_link(stored)


if __name__ == "__main__":
    with CamundaClient() as sdk:
        run_order(sdk, sys.argv[1])
        decide_and_clean_up(sdk, sys.argv[1])
        store_document(sdk, sys.argv[1])
    print("completed")
