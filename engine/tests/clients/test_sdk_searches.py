"""The official Python client reads what it has started, with every filter and order that its models know."""

import inspect
import json
import re
from datetime import UTC, datetime
from types import SimpleNamespace

import camunda_orchestration_sdk as sdk
import pytest
from camunda_orchestration_sdk import errors, models
from tests.languages.bpmn.build import call, catch, end, message, process, service_task, start, tag

LARGE = "é" * 100_000
FORM = tag("zeebe:userTaskForm", '{"components": []}', id="own") + tag("zeebe:versionTag", value="blue")
SHOP = process(
    start(extensions=tag("zeebe:formDefinition", formKey="camunda-forms:bpmn:own")),
    service_task("weigh", headers={"unit": "kg"}, name="Weigh it"),
    catch("paid", message("shop-paid", "=order")),
    call("send", "parcel"),
    end(),
    process_id="shop",
    name="Shop",
).replace(b"<startEvent", tag("extensionElements", FORM).encode() + b"<startEvent")
PARCEL = process(start(), service_task("label"), end(), process_id="parcel")
RESOURCES = ["ProcessInstance", "ElementInstance", "Variable", "Incident", "ProcessDefinition", "Job"]
RESOURCES += ["MessageSubscription", "CorrelatedMessageSubscription"]
REFUSED = {"incidentErrorHashCode": 1}


@pytest.fixture(scope="module")
def client(configuration):
    with sdk.CamundaClient(configuration=configuration) as client:
        yield client


@pytest.fixture(scope="module")
def shop(client, tmp_path_factory):
    """An order that was weighed and paid, and whose parcel has an incident."""

    def take(job_type):
        poll = models.JobActivationRequest(type_=job_type, timeout=60_000, max_jobs_to_activate=1, worker="ada")
        return client.activate_jobs(data=poll).jobs[0]

    files = [tmp_path_factory.mktemp("models") / name for name in ("shop.bpmn", "parcel.bpmn")]
    for file, content in zip(files, (SHOP, PARCEL), strict=True):
        file.write_bytes(content)
    client.deploy_resources_from_files(files)
    order = {"variables": {"order": "o-1", "note": LARGE}, "tags": ["gift", "rush"], "businessId": "shop-1"}
    started = client.create_process_instance(
        data=models.ProcessCreationById.from_dict({"processDefinitionId": "shop", **order})
    )
    client.complete_job((weighed := take("weigh")).job_key)
    paid = client.publish_message(data=models.MessagePublicationRequest(name="shop-paid", correlation_key="o-1"))
    client.fail_job((label := take("label")).job_key, data=models.JobFailRequest(retries=0, error_message="No ink"))
    key, definition = started.process_instance_key, started.process_definition_key
    return SimpleNamespace(key=key, definition=definition, weighed=weighed, label=label, message=paid.message_key)


def find(client, resource, sort=(), **conditions):
    search = getattr(client, f"search{re.sub('(?=[A-Z])', '_', resource).lower()}s")
    query = getattr(models, f"{resource}SearchQuery").from_dict({"filter": conditions, "sort": list(sort)})
    return search(data=query).items


def test_instances_and_their_paths(client, shop):
    order = client.get_process_instance(shop.key)
    (parcel,) = find(client, "ProcessInstance", parentProcessInstanceKey=shop.key)

    assert (order.state, order.has_incident, order.tags) == ("ACTIVE", True, ["gift", "rush"])
    assert (order.process_definition_name, order.process_definition_version_tag) == ("Shop", "blue")
    assert (parcel.root_process_instance_key, parcel.business_id) == (shop.key, "shop-1")
    recent = {"$gte": order.start_date.isoformat(), "$lte": datetime.now(UTC).isoformat()}
    assert find(client, "ProcessInstance", tags=["rush"], startDate=recent) == [order]
    callers = client.get_process_instance_call_hierarchy(parcel.process_instance_key)
    assert [it.process_definition_name for it in callers] == ["Shop", "parcel"]
    flows = client.get_process_instance_sequence_flows(shop.key).items
    assert [it.element_id for it in flows] == ["start-to-weigh", "weigh-to-paid", "paid-to-send"]
    counts = client.get_process_instance_statistics(shop.key).items
    assert [(it.element_id, it.completed, it.incidents) for it in counts][-2:] == [("paid", 1, 0), ("send", 0, 1)]
    assert client.get_process_definition_statistics(shop.definition).items == counts
    with pytest.raises(errors.NotFoundError):
        client.get_process_instance("1")


def test_elements_and_incidents(client, shop):
    *_, weigh, _, send = find(client, "ElementInstance", processInstanceKey=shop.key)
    (incident,) = client.search_process_instance_incidents(shop.key).items

    assert (weigh.element_name, weigh.type_, weigh.state) == ("Weigh it", "SERVICE_TASK", "COMPLETED")
    assert client.get_element_instance(send.element_instance_key) == send
    assert (incident.error_type, incident.error_message) == ("JOB_NO_RETRIES", "No ink")
    assert find(client, "Incident", jobKey=shop.label.job_key) == [client.get_incident(incident.incident_key)]
    for element, expected in ((send, [incident]), (weigh, [])):
        query = models.IncidentSearchQuery()
        assert client.search_element_instance_incidents(element.element_instance_key, data=query).items == expected


def test_variables_are_truncated_only_where_that_is_said(client, shop):
    note, order = find(client, "Variable", scopeKey=shop.key)
    query = models.VariableSearchQuery.from_dict({"filter": {"variableKey": note.variable_key}})
    (whole,) = client.search_variables(data=query, truncate_values=False).items

    assert (order.value, order.is_truncated, len(note.value), note.is_truncated) == ('"o-1"', False, 8191, True)
    assert (json.loads(whole.value), whole.is_truncated) == (LARGE, False)
    assert client.get_variable(note.variable_key).value == whole.value


def test_definitions(client, shop):
    (found,) = find(client, "ProcessDefinition", processDefinitionId="shop", isLatestVersion=True)

    assert (found.resource_name, found.version_tag, found.has_start_form) == ("shop.bpmn", "blue", True)
    assert client.get_process_definition(shop.definition) == found
    assert client.get_start_process_form(shop.definition).schema == '{"components": []}'


def test_jobs_and_messages(client, shop):
    weigh, label = find(client, "Job", type={"$in": ["weigh", "label"]})
    (subscription,) = find(client, "MessageSubscription", processInstanceKey=shop.key)
    (correlation,) = find(client, "CorrelatedMessageSubscription", messageKey=shop.message)

    assert (weigh.job_key, weigh.state, weigh.worker) == (shop.weighed.job_key, "COMPLETED", "ada")
    assert weigh.custom_headers.to_dict() == {"unit": "kg"}
    assert (label.state, label.retries, label.error_message, label.end_time) == ("FAILED", 0, "No ink", None)
    assert (subscription.message_subscription_state, subscription.correlation_key) == ("CORRELATED", "o-1")
    assert (correlation.subscription_key, correlation.element_id) == (subscription.message_subscription_key, "paid")


def list_cases(name, value, shop):
    """Return a condition that a result with this value meets, and one that it does not meet."""
    own = {
        "$or": ([{"processInstanceKey": "1"}, {"tenantId": "<default>"}], [{"processInstanceKey": "1"}]),
        "variables": ([{"name": "order", "value": '"o-1"'}], [{"name": "order", "value": '"o-2"'}]),
        "tags": (["gift", "rush"], ["gift", "slow"]),
        "elementInstanceState": ("ACTIVE", "TERMINATED"),
        "elementInstanceScopeKey": (shop.key, "1"),
        "hasElementInstanceIncident": (True, None),
        "hasRetriesLeft": (False, True),
        "isLatestVersion": (True, None),
        "elementId": (value or "weigh", "label-of-another"),
    }
    if name in own:
        return own[name]
    if value is None:
        return {"$exists": False}, {"$exists": True}
    return value, (not value if isinstance(value, bool) else {"$neq": value})


@pytest.mark.parametrize("resource", RESOURCES)
def test_every_filter_and_order_of_the_client_is_served_or_refused(client, shop, resource):
    def send(**body):
        return client.client.get_httpx_client().post(
            f"{re.sub('(?<=.)(?=[A-Z])', '-', resource).lower()}s/search", json=body
        )

    instance = shop.label.process_instance_key if resource == "Incident" else shop.key
    own = {"processDefinitionId": "shop"} if resource == "ProcessDefinition" else {"processInstanceKey": instance}
    item = send(filter=own).json()["items"][-1]
    source = inspect.getsource(getattr(models, f"{resource}Filter").from_dict)
    names = re.findall(r'd\.pop\(\s*"([$\w]+)"', source)

    assert "tenantId" in names
    for name in names:
        if name in REFUSED:
            assert "this engine lacks" in send(filter={name: REFUSED[name]}).json()["detail"]
            continue
        met, unmet = list_cases(name, item.get(name), shop)
        assert item in send(filter={**own, name: met}).json()["items"], name
        assert unmet is None or item not in send(filter={**own, name: unmet}).json()["items"], name
    for field in getattr(models, f"{resource}SearchQuerySortRequestField"):
        values = [it[field] for it in send(filter=own, sort=[{"field": field, "order": "DESC"}]).json()["items"]]
        values = [int(it) if str(it).isdigit() else it for it in values if it is not None]
        assert field == "value" or values == sorted(values, reverse=True), field


def test_a_leased_job_leads_to_subscriptions_that_are_counted(client, tmp_path):
    model = process(start(), service_task("lend"), catch("back", message("returned", "=1")), end(), process_id="loan")
    (file := tmp_path / "loan.bpmn").write_bytes(model)
    client.deploy_resources_from_files([file])
    poll = models.JobActivationRequest(type_="lend", timeout=60_000, max_jobs_to_activate=1, with_lease=True)
    for _ in range(2):
        client.create_process_instance(data=models.ProcessCreationById(process_definition_id="loan"))
        (job,) = client.activate_jobs(data=poll).jobs
        assert job.job_lease_token
        client.complete_job(job.job_key, data=models.JobCompletionRequest(job_lease_token=job.job_lease_token))
    query = models.ProcessDefinitionMessageSubscriptionStatisticsQuery.from_dict(
        {"filter": {"messageName": "returned"}}
    )

    (found,) = client.get_process_definition_message_subscription_statistics(data=query).items

    assert found.process_definition_key == job.process_definition_key
    assert found.active_subscriptions == 2
    assert found.process_instances_with_active_subscriptions == 2
