"""Ended user tasks, decisions, expressions, batch operations and deletions, with the official Python client."""

import json

import pytest
from camunda_orchestration_sdk import errors, models
from tests.languages.bpmn.build import call, end, exclusive, loop, service_task, user_task, when
from tests.languages.dmn.build import decision, decision_task, decisions, literal, table

from tests.waiting import wait_until


def begin(client, name, **variables):
    creation = models.ProcessCreationById.from_dict({"processDefinitionId": name, "variables": variables})
    return client.create_process_instance(data=creation).process_instance_key


def find(search, query, **conditions):
    """Return what is found, which must be the same in each order that the client knows."""
    items = search(data=query.from_dict({"filter": conditions})).items
    sort = [{"field": it.value, "order": "DESC"} for it in getattr(models, f"{query.__name__}SortRequestField")]
    assert len(search(data=query.from_dict({"filter": conditions, "sort": sort})).items) == len(items)
    return items


def has_history(client):
    """The view starts with the first deployment. On a busy machine, that takes longer than a request waits."""
    try:
        client.search_process_instances(data=models.ProcessInstanceSearchQuery())
    except errors.UnexpectedStatus as error:
        if error.status_code != 503:
            raise
        return False
    return True


def finish(client, created):
    """Return the states of a batch operation's items."""
    key = created.batch_operation_key
    wait_until(lambda: client.get_batch_operation(key).state == "COMPLETED")
    items = find(client.search_batch_operation_items, models.BatchOperationItemSearchQuery, batchOperationKey=key)
    return [it.state.value for it in items]


def batch(kind, name, **members):
    request = getattr(models, f"ProcessInstance{kind}BatchOperationRequest")
    return request.from_dict({"filter": {"processDefinitionId": name}, **members})


def test_instances_are_suspended_and_resumed_alone_and_in_batches(client, deploy):
    name = "sdk-suspended"
    deploy(name, service_task("held"))
    first, _ = (begin(client, name) for _ in range(2))
    wait_until(lambda: has_history(client))

    client.suspend_process_instance(first, data=None)

    (found,) = find(client.search_process_instances, models.ProcessInstanceSearchQuery, state="SUSPENDED")
    assert found.process_instance_key == first
    assert found.suspended_date >= found.start_date
    with pytest.raises(errors.ConflictError):
        client.suspend_process_instance(first, data=None)
    assert finish(client, client.suspend_process_instances_batch_operation(data=batch("Suspension", name))) == [
        "COMPLETED"
    ]
    client.resume_process_instance(first, data=None)
    assert finish(client, client.resume_process_instances_batch_operation(data=batch("Resumption", name))) == [
        "COMPLETED"
    ]
    assert not find(client.search_process_instances, models.ProcessInstanceSearchQuery, state="SUSPENDED")


def test_a_completed_task_keeps_its_assignee_form_and_variables(client, deploy):
    form = {"past.form": b'{"id": "past", "components": []}'}
    deploy("sdk-past", user_task("sign", native=True, assignment={"assignee": "eve"}, form={"formId": "past"}), **form)
    begin(client, "sdk-past", total=3)
    (task,) = find(client.search_user_tasks, models.UserTaskSearchQuery, assignee="eve")
    client.complete_user_task(key := task.user_task_key)

    assert find(client.search_user_tasks, models.UserTaskSearchQuery, assignee="eve") == []
    (ended,) = find(client.search_user_tasks, models.UserTaskSearchQuery, assignee="eve", state="COMPLETED")
    assert ended == client.get_user_task(key)
    assert ended.completion_date >= task.creation_date
    assert client.get_user_task_form(key).form_id == "past"
    for search in (client.search_user_task_variables, client.search_user_task_effective_variables):
        assert [(it.name, it.value) for it in search(key).items] == [("total", "3")]


def test_decisions_and_their_evaluations_are_read_and_deleted(client, deploy):
    rate = decision("rate", table(["total"], ["percent"], ["< 100", "0"], [">= 100", "10"]))
    file = decisions(rate, decision("price", literal("total - rate"), requires=["rate"]), file_id="prices")
    deploy("sdk-price", decision_task("decide", "price"), end(), **{"prices.dmn": file})
    (price,) = find(client.search_decision_definitions, models.DecisionDefinitionSearchQuery, name="Price")
    (graph,) = find(
        client.search_decision_requirements, models.DecisionRequirementsSearchQuery, resourceName="prices.dmn"
    )
    key, file_key = price.decision_definition_key, price.decision_requirements_key
    assert (client.get_decision_definition(key), client.get_decision_requirements(file_key)) == (price, graph)
    assert client.get_decision_definition_xml(key) == client.get_decision_requirements_xml(file_key) == file.decode()

    def find_evaluated():
        query = models.DecisionInstanceSearchQuery
        found = find(client.search_decision_instances, query, decisionRequirementsKey=file_key)
        return [(it.process_instance_key, json.loads(it.result)) for it in found]

    instance = begin(client, "sdk-price", total=50)
    request = {"decisionDefinitionKey": key, "variables": {"total": 200}}
    own = client.evaluate_decision(data=models.DecisionEvaluationByKey.from_dict(request))
    assert find_evaluated() == [(instance, 0), (instance, 50), ("-1", 10), ("-1", 190)]
    stored = client.get_decision_instance((first := own.evaluated_decisions[0]).decision_evaluation_instance_key)
    assert (stored.evaluated_inputs, stored.matched_rules) == (first.evaluated_inputs, first.matched_rules)
    assert (stored.matched_rules[0].rule_index, stored.root_decision_definition_key) == (2, key)

    client.delete_decision_instance(own.decision_evaluation_key, data=None)
    assert len(find_evaluated()) == 2
    request = models.DecisionInstanceDeletionBatchOperationRequest.from_dict(
        {"filter": {"processInstanceKey": instance}}
    )
    assert finish(client, client.delete_decision_instances_batch_operation(data=request)) == ["COMPLETED"]
    assert find_evaluated() == []


def test_labels_beyond_the_official_rules_are_found_and_break_no_client(client, deploy):
    deploy("sdk-odd", service_task("work", "sdk-odd"))
    labels = {"tags": ["", "2026 Köln", *"abcdefghijk"], "businessId": f" {'x' * 300} "}
    creation = models.ProcessCreationById("sdk-odd", tags=labels["tags"], business_id=labels["businessId"])
    key = client.create_process_instance(data=creation).process_instance_key

    (found,) = find(client.search_process_instances, models.ProcessInstanceSearchQuery, **labels)
    poll = models.JobActivationRequest(type_="sdk-odd", timeout=1000, max_jobs_to_activate=1)
    for it in (found, client.activate_jobs(data=poll).jobs[0]):
        assert (it.process_instance_key, it.tags, it.business_id) == (key, labels["tags"], None)


def test_history_is_deleted_with_its_resource_or_afterwards(client, deploy):
    file = decisions(decision("gone", literal("1")), file_id="gone")
    deployed = deploy("sdk-gone", decision_task("decide", "gone"), service_task("wait"), **{"gone.dmn": file})
    key, file_key = deployed.processes[0].process_definition_key, deployed.decisions[0].decision_requirements_key
    history = models.DeleteResourceRequest(delete_history=True)
    ended, running = begin(client, "sdk-gone"), begin(client, "sdk-gone")
    client.cancel_process_instance(ended, data=None)
    with pytest.raises(errors.ApiError, match="running instances"):
        client.delete_resource(key, data=history)

    client.delete_resource(file_key, data=None)
    assert finish(client, client.delete_resource(file_key, data=history).batch_operation) == ["COMPLETED"] * 2
    client.cancel_process_instance(running, data=None)
    assert finish(client, client.delete_resource(key, data=history).batch_operation) == ["COMPLETED"] * 2
    assert find(client.search_process_instances, models.ProcessInstanceSearchQuery, processDefinitionKey=key) == []
    with pytest.raises(errors.NotFoundError):
        client.delete_resource(key, data=history)


def test_an_expression_sees_its_variables_and_its_scope_and_has_a_budget(client, deploy):
    def evaluate(text, **members):
        return client.evaluate_expression(data=models.ExpressionEvaluationRequest(text, **members))

    variables = models.ExpressionEvaluationRequestVariables.from_dict({"y": 10})
    deploy("sdk-scope", service_task("sort"))
    assert evaluate("=x + y", scope_key=begin(client, "sdk-scope", x=1, y=2), variables=variables).result == 11
    assert evaluate("text").result == "text"
    assert "missing" in evaluate("=missing").warnings[0].message
    for text in ("=1 +", "=for i in 1..1000000000 return i", " "):
        with pytest.raises(errors.BadRequestError):
            evaluate(text)


@pytest.mark.product
def test_batches_resolve_modify_migrate_cancel_and_delete(client, deploy):
    name, steps = "sdk-batch", (exclusive("check"), when("=total > 0"), service_task("weigh"))
    deploy(name, *steps, service_task("wrap"), end())
    first, second, _ = begin(client, name), begin(client, name), begin(client, name, total=1)
    client.create_element_instance_variables(
        first, data=models.SetVariableRequest.from_dict({"variables": {"total": 1}})
    )
    wait_until(lambda: has_history(client))
    resolution = client.resolve_incidents_batch_operation(data=batch("IncidentResolution", name))
    assert finish(client, resolution) == ["COMPLETED", "FAILED"]
    assert finish(client, client.resolve_process_instance_incidents(second)) == ["FAILED"]

    moves = [{"sourceElementId": it, "targetElementId": "wrap"} for it in ("check", "weigh")]
    modification = client.modify_process_instances_batch_operation(
        data=batch("Modification", name, moveInstructions=moves)
    )
    assert finish(client, modification) == ["COMPLETED"] * 3
    (later,) = deploy(name, service_task("box"), end()).processes
    mappings = [{"sourceElementId": "wrap", "targetElementId": "box"}]
    plan = {"targetProcessDefinitionKey": later.process_definition_key, "mappingInstructions": mappings}
    migration = client.migrate_process_instances_batch_operation(data=batch("Migration", name, migrationPlan=plan))
    assert finish(client, migration) == ["COMPLETED"] * 3
    assert client.get_process_instance(first).process_definition_version == 2

    with pytest.raises(errors.ConflictError):
        client.delete_process_instance(first, data=None)
    cancellation = client.cancel_process_instances_batch_operation(data=batch("Cancellation", name))
    assert finish(client, cancellation) == ["COMPLETED"] * 3
    client.delete_process_instance(first, data=None)
    assert (
        finish(client, client.delete_process_instances_batch_operation(data=batch("Deletion", name)))
        == ["COMPLETED"] * 2
    )
    with pytest.raises(errors.NotFoundError):
        client.get_process_instance(second)
    found = find(client.search_batch_operations, models.BatchOperationSearchQuery, operationType="RESOLVE_INCIDENT")
    assert [(it.operations_total_count, it.operations_failed_count) for it in found] == [(2, 1), (1, 1)]


@pytest.mark.product
def test_a_batch_is_suspended_resumed_and_cancelled(client, deploy):
    deploy("sdk-part", service_task("sort"), service_task("sdk-next"))
    deploy("sdk-many", call("each", "sdk-part", loop=loop("=for i in 1..1000 return i")))
    parent = begin(client, "sdk-many")
    query = models.ProcessInstanceSearchQuery.from_dict(
        {"filter": {"processDefinitionId": "sdk-part"}, "page": {"limit": 1}}
    )
    wait_until(lambda: client.search_process_instances(data=query).page.total_items == 1000)
    request = batch(
        "Modification", "sdk-part", moveInstructions=[{"sourceElementId": "sort", "targetElementId": "sdk-next"}]
    )
    key = client.modify_process_instances_batch_operation(data=request).batch_operation_key

    client.suspend_batch_operation(key, data=None)
    suspended = client.get_batch_operation(key)
    assert suspended.state == "SUSPENDED"
    client.resume_batch_operation(key, data=None)
    wait_until(
        lambda: client.get_batch_operation(key).operations_completed_count > suspended.operations_completed_count + 60
    )
    client.cancel_batch_operation(key, data=None)
    assert client.get_batch_operation(key).state == "CANCELED"
    assert find(client.search_batch_operation_items, models.BatchOperationItemSearchQuery, state="CANCELED")
    client.cancel_process_instance(parent, data=None)
