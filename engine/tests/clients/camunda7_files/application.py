"""An application with pycamunda and Camunda 7's Python client. Arguments: URL, user, password, process and file."""

import sys
from pathlib import Path

from camunda.process_definition.process_definition_client import ProcessDefinitionClient
from pycamunda import deployment, externaltask, incident, message, processdef, processinst, task, variable

url, user, password, name, file = sys.argv[1:]


def send(request):
    request.auth = user, password
    return request()


creation = deployment.Create(url, name="Orders")
with Path(file).open("rb") as content:
    creation.add_resource(content)
    (definition_id,) = send(creation).deployed_process_definitions
assert [it.id_ for it in send(processdef.GetList(url, key=name))] == [definition_id]
assert send(deployment.GetList(url))

start = processdef.StartInstance(url, key=name, business_key="first")
start.add_variable("total", 12, type_="Long")
instance = send(start).id_
assert [it.id_ for it in send(processinst.GetList(url, process_definition_key=name))] == [instance]
assert [it.type_ for it in send(variable.GetList(url, process_instance_id_in=[instance]))] == ["Long"]

(result,) = send(message.CorrelateSingle(url, name, business_key="first", result_enabled=True))
assert result.execution.process_instance_id == instance

fetch = externaltask.FetchAndLock(url, "ada", 1)
fetch.add_topic(name, 600_000)
(locked,) = send(fetch)
# pycamunda would ask for the details without its password.
listing = externaltask.GetList(url, topic_name=name, request_error_details=False)
assert [it.id_ for it in send(listing)] == [locked.id_]
send(externaltask.Complete(url, locked.id_, "ada"))
assert not send(incident.GetList(url, process_instance_id=instance))

(review,) = send(task.GetList(url, process_instance_id=instance, candidate_group="sales"))
send(task.Claim(url, review.id_, "ada"))
assert send(task.Get(url, review.id_)).assignee == "ada"
send(task.Complete(url, review.id_))

client = ProcessDefinitionClient(url, {"auth_basic": {"username": user, "password": password}})
second = client.start_process_by_version(name, "v1", {"shop": "north"}, business_key="second")["id"]
assert [it["id"] for it in client.get_process_instance(name, ["shop_eq_north"])] == [second]
assert client.correlate_message(name, business_key="second")[0]["execution"]["processInstanceId"] == second
assert client.get_jobs(0, 10, with_failure=True, process_instance_id=second) == []
send(processinst.Delete(url, second))
