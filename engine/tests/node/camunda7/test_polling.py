"""Long polls over several topics and partitions, job limits, and locks that outlast a restart."""

from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest
from flowplane_engine.core.partitioning import partition_of_key
from tests.node.camunda7.client import EACH_TYPE, Api, external, model, values
from tests.node.process import PAGING_ALL, NodeProcess


def test_waiting_workers_get_each_task_once_and_no_more_than_they_ask_for(ours, name):
    ours.deploy(model(name, external("${topic}")))
    topics = [f"{name}{number}" for number in range(3)]
    with ThreadPoolExecutor(6) as pool:
        polls = [pool.submit(ours.fetch, *topics, limit=1, wait_ms=90_000) for _ in range(6)]
        assert ours.fetch(*topics, wait_ms=200) == []
        instances = [ours.start(name, variables=values(topic=topic)) for topic in topics * 2]

    assert sorted([task["processInstanceId"] for task in poll.result()] for poll in polls) == sorted(
        [it] for it in instances
    )


def test_a_waiting_worker_gets_only_one_of_the_topics_that_one_command_fills(ours, name):
    _, other = external(f"{name}b", "other")
    extra = f'{other}<sequenceFlow id="fork" sourceRef="start" targetRef="other"/>'
    ours.deploy(model(name, external(name), extra=extra))
    with ThreadPoolExecutor() as pool:
        poll = pool.submit(ours.fetch, name, f"{name}b", limit=1, wait_ms=90_000)
        assert ours.fetch(name, wait_ms=200) == []
        ours.start(name)

    assert {task["activityId"] for task in poll.result() + ours.fetch(name, f"{name}b")} == {"work", "other"}
    assert len(poll.result()) == 1


def test_a_poll_with_a_filter_waits_beyond_other_tasks(ours, name):
    ours.deploy(model(name, external(name)))
    ours.start(name, "other")
    with ThreadPoolExecutor() as pool:
        poll = pool.submit(ours.fetch, name, businessKey="wanted", wait_ms=90_000)
        assert ours.fetch(name, businessKey="wanted", wait_ms=200) == []
        ours.start(name, "wanted")

    assert [task["businessKey"] for task in poll.result()] == ["wanted"]


def test_a_worker_that_has_left_gets_no_task(ours, name):
    ours.deploy(model(name, external(name)))
    topics = [{"topicName": topic, "lockDuration": 600_000} for topic in ("other", name)]
    body = {"workerId": "gone", "maxTasks": 1, "asyncResponseTimeout": 600_000, "topics": topics}
    with pytest.raises(httpx.ReadTimeout):
        ours.send("POST", "external-task/fetchAndLock", json=body, timeout=httpx.Timeout(100, read=0.2))

    ours.start(name)

    assert len(ours.fetch(name, wait_ms=90_000)) == 1


def test_a_fetch_sorts_by_the_time_of_creation(ours, name):
    ours.deploy(model(name, external("${topic}")))
    topics = [{"topicName": name + letter, "lockDuration": 600_000} for letter in "ab"]
    for letter in "aabbab":
        ours.start(name, variables=values(topic=name + letter))
    order = {"sortBy": "createTime", "sortOrder": "desc"}
    created = {task["id"]: task["createTime"] for task in ours.get("external-task", processDefinitionKey=name)}

    tasks = ours.post("external-task/fetchAndLock", workerId="w", maxTasks=4, topics=topics, sorting=[order])

    assert [created[task["id"]] for task in tasks] == sorted(created.values(), reverse=True)[:4]


def test_a_job_limit_holds_for_every_way_to_lock(ours, node, name):
    ours.deploy(model(name, external(name)))
    ours.post(f"http://127.0.0.1:{node.port}/view/v1/job-limits", type=name, concurrent_jobs=1)
    for _ in range(3):
        ours.start(name, "k")

    (task,) = ours.fetch(name, wait_ms=90_000)

    assert ours.fetch(name) == ours.fetch(name, businessKey="k") == []
    for other in ours.get("external-task", topicName=name, notLocked=True):
        assert ours.report(other, "lock", workerId="w", lockDuration=1000) == 400
    ours.report(task, "complete")
    assert len(ours.fetch(name, businessKey="k", wait_ms=90_000)) == 1


def test_a_poll_with_a_filter_uses_the_whole_limit_although_one_partition_has_all_older_tasks(ours, node, name):
    loop = "<multiInstanceLoopCharacteristics><loopCardinality>110</loopCardinality></multiInstanceLoopCharacteristics>"
    ours.deploy(model(name, external(name)).replace(b"</serviceTask>", f"{loop}</serviceTask>".encode()))
    partitions = set()
    while len(partitions) < 2:
        partitions.add(partition_of_key(int(ours.start(name, "k"))))
    ours.post(f"http://127.0.0.1:{node.port}/view/v1/job-limits", type=name, concurrent_jobs=2)

    for _ in range(2):
        assert ours.fetch(name, businessKey="k", limit=1, wait_ms=60_000)


def test_tasks_that_nobody_wants_do_not_keep_a_job_limit_from_a_poll_with_a_filter(ours, node, name):
    ours.deploy(model(name, external(name, attributes='camunda:taskPriority="${rank}"')))
    ours.post(f"http://127.0.0.1:{node.port}/view/v1/job-limits", type=name, concurrent_jobs=1)
    ours.start(name, "unwanted", variables=values(rank=9))
    partitions = []
    while len(set(partitions)) < 2:
        partitions.append(partition_of_key(int(ours.start(name, "wanted", variables=values(rank=0)))))

    for _ in partitions:
        (task,) = ours.fetch(name, businessKey="wanted", wait_ms=60_000)
        ours.report(task, "complete")


@pytest.mark.faults
@pytest.mark.parametrize("takes_snapshot", [False, True])
def test_locks_failures_and_types_outlast_paging_and_a_kill(tmp_path, name, takes_snapshot):
    with NodeProcess(tmp_path, program=PAGING_ALL) as node, Api(node.port, retries=True) as api:
        api.deploy(model(name, external(name)))
        for _ in range(2):
            api.start(name, variables=EACH_TYPE)
        locked, failed = api.fetch(name)
        api.report(failed, "failure", retries=2, errorMessage="No stock", errorDetails="line 1")
        if takes_snapshot:
            assert node.request("/snapshot", "POST")[0] == 200

        node.kill()
        node.start()

        (task,) = api.fetch(name)
        assert (task["retries"], task["errorDetails"], task["variables"]) == (2, "line 1", EACH_TYPE)
        assert [api.report(locked, "complete", workerId=worker) for worker in ("bob", "ada")] == [400, 204]
