"""The official Python client of the REST interface, with TLS and tokens. It rejects a response that lacks a member."""

import asyncio
import hashlib
import json
import ssl
from io import BytesIO

import camunda_orchestration_sdk as sdk
import httpx
import pytest
from camunda_orchestration_sdk import errors, models
from camunda_orchestration_sdk.types import File
from flowplane_engine import __version__
from tests.languages.bpmn.build import (
    ad_hoc,
    boundary,
    call,
    catch,
    condition,
    end,
    error,
    message,
    process,
    service_task,
    signal,
    start,
    tag,
    throw,
    user_task,
)
from tests.languages.dmn.build import DISCOUNT
from tests.node.rest.client import SCAN


def creation(name, **members):
    return models.ProcessCreationById.from_dict({"processDefinitionId": name, **members})


def take_job(client, job_type):
    poll = models.JobActivationRequest(type_=job_type, timeout=60_000, max_jobs_to_activate=5, request_timeout=20_000)
    (job,) = client.activate_jobs(data=poll).jobs
    return job


def test_the_topology_and_a_missing_token(client, configuration):
    topology = client.get_topology()
    assert (topology.gateway_version, topology.brokers[0].partitions[0].role) == ("8.8.0", "leader")
    assert topology.brokers[0].version == __version__

    anonymous = sdk.CamundaClient(configuration=configuration | {"CAMUNDA_AUTH_STRATEGY": "NONE"})
    with anonymous, pytest.raises(errors.UnauthorizedError):
        anonymous.get_topology()


def test_its_worker_completes_an_instance_that_a_caller_waits_for(deploy, configuration):
    deploy("sdk-worked", service_task("double", "sdk-double"), end())

    async def double(job):
        return {"result": job.variables["number"] * 2}

    async def work():
        async with sdk.CamundaAsyncClient(configuration=configuration) as client:
            client.create_job_worker(sdk.WorkerConfig(job_type="sdk-double", job_timeout_milliseconds=60_000), double)
            waiting = {"awaitCompletion": True, "requestTimeout": 60_000, "fetchVariables": ["result"]}
            return await client.create_process_instance(
                data=creation("sdk-worked", variables={"number": 21}, **waiting)
            )

    assert asyncio.run(work()).variables.to_dict() == {"result": 42}


def test_labels_reach_the_jobs_and_an_instruction_ends_the_instance(client, deploy):
    deploy("sdk-called", service_task("inner", "sdk-inner"))
    deploy("sdk-labels", service_task("outer", "sdk-outer"), call("call", "sdk-called"), service_task("never"))
    ending = [{"type": "TERMINATE_PROCESS_INSTANCE", "afterElementId": "call"}]
    request = creation("sdk-labels", tags=["team:a"], businessId="Größe 1", runtimeInstructions=ending)
    client.client.get_httpx_client().headers["Idempotency-Key"] = "sdk-labels"
    started = client.create_process_instance(data=request)
    assert client.create_process_instance(data=request) == started
    with pytest.raises(errors.ConflictError, match="running instances"):
        client.delete_resource(started.process_definition_key, data=None)
    assert (started.tags, started.business_id) == (["team:a"], "Größe 1")

    for job_type, tags in (("sdk-outer", ["team:a"]), ("sdk-inner", [])):
        job = take_job(client, job_type)
        assert (job.tags, job.business_id) == (tags, "Größe 1")
        assert job.root_process_instance_key == started.process_instance_key
        client.complete_job(job.job_key, data=models.JobCompletionRequest())
    with pytest.raises(errors.NotFoundError):
        client.cancel_process_instance(started.process_instance_key, data=models.CancelProcessInstanceRequest())


def test_a_start_form_is_bound_and_resources_are_deleted(client, tmp_path):
    link = tag("zeebe:formDefinition", formId="sdk-bound", bindingType="deployment")
    (model := tmp_path / "a.bpmn").write_bytes(process(start(extensions=link), end(), process_id="sdk-bound"))
    (form := tmp_path / "a.form").write_text('{"id": "sdk-bound"}')
    key = client.deploy_resources_from_files([model, form]).processes[0].process_definition_key
    form.write_text('{"id": "sdk-bound", "components": []}')
    form_key = client.deploy_resources_from_files([form]).forms[0].form_key
    assert client.get_start_process_form(key).version == 1

    for it in (key, form_key):
        assert client.delete_resource(it, data=models.DeleteResourceRequest()).resource_key == it
        with pytest.raises(errors.NotFoundError):
            client.delete_resource(it, data=None)


def test_an_agent_chooses_a_task_whose_listener_corrects_it(client, deploy):
    ask = user_task("ask", native=True, inputs={"text": "=fromAi(question)"}, listeners={"creating": "sdk-creating"})
    deploy("sdk-agent", ad_hoc("tools", ask, [throw("skip")], worker="sdk-agent", listeners={"end": "sdk-end"}))
    client.create_process_instance(data=creation("sdk-agent"))

    def complete(job_type, **result):
        job = take_job(client, job_type)
        client.complete_job(job.job_key, data=models.JobCompletionRequest.from_dict({"result": result or None}))
        return job

    chosen = [{"elementId": "ask", "variables": {"question": "Why?"}}, {"elementId": "skip", "variables": None}]
    assert complete("sdk-agent", type="adHocSubProcess", activateElements=chosen).kind == "AD_HOC_SUB_PROCESS"
    corrections = {"assignee": "zoe", "candidateGroups": ["hr"], "dueDate": "2031-01-01T00:00:00Z"}
    job = complete("sdk-creating", type="userTask", corrections=corrections)
    assert (job.kind, job.listener_event_type, job.variables["text"]) == ("TASK_LISTENER", "CREATING", "Why?")
    found = client.get_user_task(job.user_task.user_task_key)
    assert (found.assignee, found.candidate_groups, found.due_date.year) == ("zoe", ["hr"], 2031)
    complete("sdk-agent", type="adHocSubProcess", isCompletionConditionFulfilled=True, isCancelRemainingInstances=True)
    assert complete("sdk-end").kind == "EXECUTION_LISTENER"


def test_a_job_fails_is_changed_and_throws_an_error(client, deploy):
    handler = [boundary("declined", "pay", error("DECLINED")), service_task("tell", "sdk-tell")]
    deploy("sdk-jobs", service_task("pay", "sdk-pay", headers={"way": "card"}), end(), handler)
    key = client.create_process_instance(data=creation("sdk-jobs")).process_instance_key
    job = take_job(client, "sdk-pay")
    assert (job.process_instance_key, job.custom_headers.to_dict()) == (key, {"way": "card"})

    client.fail_job(job.job_key, data=models.JobFailRequest(retries=1, error_message="Busy."))
    assert take_job(client, "sdk-pay").retries == 1
    client.update_job(job.job_key, data=models.JobUpdateRequest(models.JobChangeset(retries=7, timeout=1)))
    assert take_job(client, "sdk-pay").retries == 7
    client.create_element_instance_variables(key, data=models.SetVariableRequest.from_dict({"variables": {"set": 1}}))
    client.throw_job_error(job.job_key, data=models.JobErrorRequest(error_code="DECLINED"))

    told = take_job(client, "sdk-tell")
    assert told.variables.to_dict() == {"set": 1}
    client.cancel_process_instance(key, data=models.CancelProcessInstanceRequest())
    with pytest.raises(errors.NotFoundError):
        client.complete_job(told.job_key)


def test_an_incident_is_resolved_after_a_caller_has_timed_out(client, deploy):
    deploy("sdk-stuck", service_task("task", "=kind"), end())
    with pytest.raises(errors.GatewayTimeoutError) as timeout:
        client.create_process_instance(data=creation("sdk-stuck", awaitCompletion=True, requestTimeout=1))
    instance, incident = (word for word in timeout.value.parsed.detail.split() if word.isdigit() and len(word) > 9)

    variables = models.SetVariableRequest.from_dict({"variables": {"kind": "sdk-freed"}})
    client.create_element_instance_variables(instance, data=variables)
    client.resolve_incident(incident)

    assert take_job(client, "sdk-freed").process_instance_key == instance


def test_messages_and_signals(client, deploy):
    waits = [catch(name, message(f"sdk-{name}", "=order")) for name in ("published", "correlated")]
    deploy("sdk-events", *waits, catch("go", signal("sdk-go")), service_task("task", "sdk-events"))
    publication = models.MessagePublicationRequest("sdk-published", "a", time_to_live=60_000, message_id="once")
    client.publish_message(data=publication)
    with pytest.raises(errors.ApiError, match="published already"):
        client.publish_message(data=publication)
    key = client.create_process_instance(data=creation("sdk-events", variables={"order": "a"})).process_instance_key

    assert (
        client.correlate_message(data=models.MessageCorrelationRequest("sdk-correlated", "a")).process_instance_key
        == key
    )
    client.broadcast_signal(data=models.SignalBroadcastRequest("sdk-go"))

    assert take_job(client, "sdk-events").process_instance_key == key


def test_an_instance_is_migrated_and_its_token_moved(client, deploy):
    deploy("sdk-repaired", service_task("old", "sdk-old"))
    key = client.create_process_instance(data=creation("sdk-repaired")).process_instance_key
    (target,) = deploy("sdk-repaired", service_task("new", "sdk-old"), service_task("next", "sdk-next")).processes
    plan = {
        "targetProcessDefinitionKey": target.process_definition_key,
        "mappingInstructions": [{"sourceElementId": "old", "targetElementId": "new"}],
    }
    move = {
        "sourceElementInstruction": {"sourceType": "byId", "sourceElementId": "new"},
        "targetElementId": "next",
        "variableInstructions": [{"variables": {"moved": True}}],
    }

    client.migrate_process_instance(key, data=models.ProcessInstanceMigrationInstruction.from_dict(plan))
    modification = models.ProcessInstanceModificationInstruction.from_dict({"moveInstructions": [move]})
    client.modify_process_instance(key, data=modification)

    job = take_job(client, "sdk-next")
    assert (job.process_definition_version, job.variables.to_dict()) == (2, {"moved": True})


def test_it_accepts_a_deployment_with_warnings(deploy):
    assert deploy("sdk-warned", service_task("tell", "io.camunda:slack:1")).processes


def test_a_decision_is_deployed_and_evaluated(client, deploy):
    (decision,) = deploy("sdk-deciding", end(), **{"discount.dmn": DISCOUNT}).decisions

    request = {"decisionDefinitionKey": decision.decision_definition_key, "variables": {"total": 100}}
    result = client.evaluate_decision(data=models.DecisionEvaluationByKey.from_dict(request))

    assert (result.output, result.failure_message) == ("10", None)
    assert result.evaluated_decisions[0].matched_rules[0].rule_id == "rule-2"


def test_a_task_list_finds_claims_shows_and_completes_a_task(client, deploy):
    task = user_task("ask", native=True, assignment={"candidateGroups": "sdk-sales"}, form={"formId": "sdk-form"})
    deploy("sdk-asking", task, service_task("task", "sdk-answered"), **{"ask.form": b'{"id": "sdk-form"}'})
    client.create_process_instance(data=creation("sdk-asking", variables={"total": 12}))

    query = {"filter": {"candidateGroup": "sdk-sales", "assignee": {"$exists": False}}}
    (found,) = client.search_user_tasks(data=models.UserTaskSearchQuery.from_dict(query)).items
    key = found.user_task_key
    client.assign_user_task(key, data=models.UserTaskAssignmentRequest(assignee="ada", allow_override=False))
    client.update_user_task(key, data=models.UserTaskUpdateRequest(models.Changeset(due_date=found.creation_date)))
    changed = client.get_user_task(key)
    assert (changed.assignee, changed.due_date) == ("ada", found.creation_date)
    assert json.loads(client.get_user_task_form(key).schema) == {"id": "sdk-form"}
    assert [(it.name, it.value) for it in client.search_user_task_variables(key).items] == [("total", "12")]
    client.unassign_user_task(key)
    client.complete_user_task(key, data=models.UserTaskCompletionRequest.from_dict({"variables": {"answer": "yes"}}))

    assert take_job(client, "sdk-answered").variables.to_dict() == {"total": 12, "answer": "yes"}


def test_a_condition_starts_an_instance_whose_ad_hoc_elements_a_client_chooses(client, tmp_path):
    tools = ad_hoc("tools", [service_task("search", "sdk-search")], [service_task("write", "sdk-write")])
    path = start("hot", condition("=sdkDegrees > 30")), tools, service_task("after", "sdk-after")
    (file := tmp_path / "hot.bpmn").write_bytes(process(*path, process_id="sdk-hot"))
    client.deploy_resources_from_files([file])

    def evaluate(degrees):
        instruction = models.ConditionalEvaluationInstruction.from_dict({"variables": {"sdkDegrees": degrees}})
        return client.evaluate_conditionals(data=instruction).process_instances

    assert evaluate(30) == []
    (started,) = evaluate(31)
    choice = {"elements": [{"elementId": "write", "variables": {"to": "ada"}}]}
    instruction = models.AdHocSubProcessActivateActivitiesInstruction.from_dict(choice)
    client.activate_ad_hoc_sub_process_activities(started.process_instance_key, data=instruction)

    job = take_job(client, "sdk-write")
    assert job.variables["to"] == "ada"
    client.complete_job(job.job_key, data=models.JobCompletionRequest())
    assert take_job(client, "sdk-after").process_instance_key == started.process_instance_key


def test_a_photo_is_uploaded_downloaded_shared_and_deleted(client, access):
    photo = (SCAN * 17)[: 10 * 2**20]
    metadata = {
        "fileName": "Straße 1.jpg",
        "expiresAt": "2099-01-01T00:00:00+00:00",
        "processDefinitionId": "claims",
        "processInstanceKey": "2251799813685249",
        "customProperties": {"pages": [1, 2]},
    }
    upload = models.CreateDocumentData(
        File(BytesIO(photo), "a", "image/jpeg"), models.DocumentMetadata.from_dict(metadata)
    )
    stored = client.create_document(data=upload, document_id=(name := "claims/ä 1"))
    assert stored.to_dict() == {
        "camunda.document.type": "camunda",
        "storeId": "flowplane",
        "documentId": name,
        "contentHash": hashlib.sha256(photo).hexdigest(),
        "metadata": metadata | {"contentType": "image/jpeg", "size": len(photo)},
    }
    assert client.get_document(name, store_id="flowplane", content_hash=stored.content_hash).payload.read() == photo
    with pytest.raises(errors.ApiError, match="another contentHash"):
        client.get_document(name, content_hash="0")
    other = models.CreateDocumentData(File(BytesIO(b"other"), "b"))
    with pytest.raises(errors.ApiError, match="exists already"):
        client.create_document(data=other, document_id=name)

    url = client.create_document_link(name, data=models.DocumentLinkRequest(time_to_live=600_000)).url
    with httpx.Client(verify=ssl.create_default_context(cafile=access["SSL_CERT_FILE"]), trust_env=False) as stranger:
        assert stranger.get(url).content == photo
        assert stranger.get(url.replace("document-links", "documents")).status_code == 401
        client.delete_document(name)
        with pytest.raises(errors.NotFoundError):
            client.delete_document(name)
        client.create_document(data=other, document_id=name)
        assert stranger.get(url).status_code == 404


def test_a_batch_names_the_files_that_it_has_not_stored(client):
    metadata = [models.DocumentMetadata.from_dict(it) for it in ({"expiresAt": "2001-01-01T00:00:00Z"}, {})]
    files = [File(BytesIO(b"1"), "old.txt"), File(BytesIO(SCAN), "new.pdf")]
    result = client.create_documents(data=models.CreateDocumentsData(files, metadata), store_id="aws")
    assert [(it.file_name, it.status) for it in result.failed_documents] == [("old.txt", 400)]
    (created,) = result.created_documents
    assert (created.store_id, client.get_document(created.document_id).payload.read()) == ("aws", SCAN)


def test_cluster_variables(client):
    new = models.CreateClusterVariableRequest.from_dict({"name": "sdk", "value": {"a": 1}, "metadata": {"by": "ann"}})
    change = models.UpdateClusterVariableRequest.from_dict({"value": {"a": 2}})
    assert client.create_global_cluster_variable(data=new).value == '{"a":1}'
    with pytest.raises(errors.ConflictError):
        client.create_global_cluster_variable(data=new)
    assert client.create_tenant_cluster_variable("<default>", data=new).tenant_id == "<default>"
    assert client.update_tenant_cluster_variable("<default>", "sdk", data=change).metadata["by"] == "ann"
    assert client.get_tenant_cluster_variable("<default>", "sdk").value == '{"a":2}'
    assert client.get_global_cluster_variable("sdk").value == '{"a":1}'
    query = {"filter": {"name": {"$like": "sd*"}}, "sort": [{"field": "value", "order": "DESC"}]}
    found = client.search_cluster_variables(data=models.ClusterVariableSearchQueryRequest.from_dict(query))
    assert [it.scope for it in found.items] == ["TENANT", "GLOBAL"]
    client.delete_tenant_cluster_variable("<default>", "sdk")
    client.delete_global_cluster_variable("sdk")
    with pytest.raises(errors.NotFoundError):
        client.update_global_cluster_variable("sdk", data=change)
