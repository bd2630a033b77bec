"""Does what a person does in the console, and reads back what a lost node must not take with it."""

from tests.languages.bpmn.build import end, process, start, user_task
from tests.view.settings import change

APPROVAL = process(start(), user_task("approve", native=True), end(), process_id="approval")


def hand_over_task(client):
    """Start an approval with a business key, assign its task, and return the instance's and the task's key."""
    client.deploy(APPROVAL)
    change(client, "PUT", "processes/approval/business-key", variable="order")
    change(client, "PUT", "processes/approval/performance-settings", target_ms=86_400_000)
    instance = change(client, "POST", "instances", process_id="approval", variables={"order": "A-1"})["instance_key"]
    (task,) = client.keys("tasks")
    change(client, "POST", f"tasks/{task}/assignment", assignee="ada@example.com")
    return instance, task


def assert_task_is_kept(client, instance, task):
    performance = client.ask("processes/approval/performance")
    assert (performance["settings"]["target_ms"], performance["summary"]["started_count"]) == (86_400_000, 1)
    (found,) = client.ask("tasks")["items"]
    assert (found["key"], found["assignee"], found["business_key"]) == (task, "ada@example.com", "A-1")
    assert [it["kind"] for it in client.ask(f"instances/{instance}")["interventions"]] == ["start", "assign_task"]
