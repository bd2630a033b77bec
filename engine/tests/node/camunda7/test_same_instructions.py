"""Start instructions and modifications. The tests that take `api` also run against Camunda 7.24.0."""

import pytest
from tests.languages.bpmn import build
from tests.node.camunda7.client import assert_refused, new_name, typed, values
from tests.node.camunda7.instructing import SKIPS, draw, instruct, playground, read_values

from tests.waiting import wait_until

LOCAL = {"who": {"value": "ada", "local": True}, "total": typed("Long", 2)}


@pytest.fixture(scope="module")
def process(api):
    api.deploy(playground(name := new_name()))
    return name


@pytest.fixture
def instance(api, process):
    return api.start(process, variables=values(log=""))


def modify(api, instance, instructions, **options):
    return api.send("POST", f"process-instance/{instance}/modification", json={"instructions": instructions, **options})


def complete(api, instance, activity):
    api.post(f"task/{min(api.ids('task', processInstanceId=instance, taskDefinitionKey=activity))}/complete")


@pytest.mark.parametrize(
    ("text", "tree", "log"),
    [
        ("-a", "EXTERNALLY_TERMINATED", "a- sub- all-"),
        ("-a +b", "sub(b)", "a- sub- sub+ b+ created"),
        ("+b -a", "sub(b)", "b+ created a-"),
        (">a", "sub(a b)", "a-b b+ created"),
        ("-sub ~a-b", "sub(b)", "a- sub- sub+ a-b b+ created"),
        ("+a -a", "EXTERNALLY_TERMINATED", "a+ a- a- sub- all-"),
        ("-a +end", "COMPLETED", "a- sub- all-"),
        ("-a +end +work", "work", "a- sub-"),
        ("+start", "sub(a) sub(a)", "sub+ a+"),
        ("-a +begin", "sub(a)", "a- sub- sub+ a+"),
        ("-review -unknown", "sub(a)", ""),
        ("+late", "review", "a- sub-"),
        (">late", "review sub(a)", ""),
        ("+caught", "repair sub(a)", ""),
        ("+work +caught", "repair sub(a)", ""),
        ("+race +day", "review sub(a)", ""),
        ("+day", "review sub(a)", ""),
        ("+alarm", "alarm(react)", "a- sub-"),
        ("+rung", "alarm(react)", "a- sub-"),
        ("+react", "alarm(react) sub(a)", ""),
        ("+many", "many#(many) sub(a)", ""),
        ("+many# +many", "many#(many many many) sub(a)", ""),
        ("+many# -many", "sub(a)", ""),
        ("+turns# -turns +turns", "sub(a) turns#(turns)", ""),
        ("+item +each", "each#(each(item) each(item)) sub(a)", ""),
        ("+x +and", "and sub(a) x", ""),
        (">x +and", "review sub(a)", ""),
        ("+p >q -p +p", "or p sub(a)", ""),
        (">q +p", "p review sub(a)", ""),
    ],
)
def test_instructions_take_effect_in_their_order(api, instance, text, tree, log):
    response = modify(api, instance, instruct(text))

    assert response.status_code == 204, response.text
    assert draw(api, instance) == tree
    assert read_values(api, instance)["log"].split() == f"all+ sub+ a+ {log}".split()


@pytest.mark.parametrize(
    ("text", "options", "tree", "variables"),
    [
        (">a", {}, "sub(b)", {"log": "all+ sub+ a-b b+ created ", "in_sub": "1", "in_b": "1"}),
        ("+b", {"skipIoMappings": True}, "sub(b)", {"log": "all+ sub+ b+ created "}),
        ("~a-b", {"skipCustomListeners": True}, "sub(b)", {"log": "", "in_sub": "1", "in_b": "1"}),
        ("+end +work +review", {}, "review work", {"log": "all+ "}),
        (">work", {}, "COMPLETED", {"log": "all+ all- "}),
    ],
)
def test_an_instance_starts_where_it_is_told(api, process, text, options, tree, variables):
    body = {"startInstructions": instruct(text), "variables": values(log=""), "businessKey": "k", **options}

    started = api.post(f"process-definition/key/{process}/start", **body)

    assert (started["ended"], started["businessKey"]) == (tree == "COMPLETED", "k")
    assert (draw(api, started["id"]), read_values(api, started["id"])) == (tree, variables)


@pytest.mark.parametrize(("text", "task"), [("+and +x", "x"), ("+and +y", "y"), ("+and >x", ""), ("+and +and", "")])
def test_an_instance_starts_with_a_token_at_a_join(api, process, text, task):
    body = {"startInstructions": instruct(text), "variables": values(log="")}
    instance = api.post(f"process-definition/key/{process}/start", **body)["id"]
    if task:
        assert draw(api, instance) == f"and {task}"
        complete(api, instance, task)
    assert draw(api, instance) == "review"


def test_a_start_takes_more_than_a_hundred_plain_instructions(ours, name):
    ours.deploy(playground(name))
    ours.post(f"process-definition/key/{name}/start", startInstructions=instruct("+x " * 101), variables=values(log=""))
    assert ours.get("task/count", processDefinitionKey=name) == {"count": 101}


def test_skipping_ends_with_its_request(api, instance):
    modify(api, instance, instruct("-a >a"), **SKIPS)

    complete(api, instance, "b")

    written = dict.fromkeys(("in_sub", "in_a", "out_b", "out_sub"), "1")
    assert read_values(api, instance) == {"log": "all+ sub+ a+ b- sub- ", **written}


def test_nothing_is_skipped_after_an_asynchronous_continuation(api, instance):
    modify(api, instance, instruct("-a +later"), **SKIPS)

    wait_until(lambda: api.get("task", processInstanceId=instance, taskDefinitionKey="later"))
    assert read_values(api, instance)["log"] == "all+ sub+ a+ later+ "


@pytest.mark.parametrize(("text", "shared"), [("-a +review", {"who"}), ("-a +b", set()), ("-a +many", set())])
def test_a_local_variable_goes_to_the_scope_of_the_token(api, instance, text, shared):
    modify(api, instance, instruct(text, variables=LOCAL), **SKIPS)

    (task,) = api.ids("task", processInstanceId=instance)
    assert api.get(f"task/{task}/variables").items() >= {"who": typed("String", "ada"), "total": LOCAL["total"]}.items()
    assert set(api.variables(instance)) == {"log", "total", *shared}


def test_a_loop_counts_its_added_and_cancelled_items_and_then_ends(api, instance):
    modify(api, instance, instruct("-a +many#"))
    item = min(api.ids("history/activity-instance", processInstanceId=instance, activityId="many"))

    modify(api, instance, [{"type": "cancel", "activityInstanceId": item}, *instruct("+many")])

    complete(api, instance, "many")
    counters = {"nrOfInstances": 3, "nrOfActiveInstances": 1, "nrOfCompletedInstances": 1}
    assert read_values(api, instance).items() >= counters.items()
    complete(api, instance, "many")
    assert draw(api, instance) == "COMPLETED"


def test_the_scopes_below_an_ancestor_are_new_and_wait_for_their_events(api, instance):
    modify(api, instance, instruct("+b", ancestorActivityInstanceId=instance))

    assert draw(api, instance) == "sub(a) sub(b)"
    assert api.get("job/count", processInstanceId=instance, timers=True) == {"count": 2}


@pytest.mark.parametrize("text", ["-a +b +unknown", "-a ~unknown", "-a >b", "+sub +b", ">race", "+turns# +turns"])
def test_an_instruction_that_is_refused_takes_back_the_earlier_ones(api, instance, text):
    before = api.ids("task", processInstanceId=instance), api.variables(instance)

    response = modify(api, instance, instruct(text))

    assert response.is_error
    assert (api.ids("task", processInstanceId=instance), api.variables(instance)) == before
    complete(api, instance, "a")
    assert draw(api, instance) == "sub(b)"


def test_a_suspended_instance_gets_no_token(api, instance):
    api.put(f"process-instance/{instance}/suspended", suspended=True)

    assert_refused(modify(api, instance, instruct("+review")), 400, "suspended")


def test_what_would_differ_from_camunda7_is_refused(ours, name):
    ours.deploy(playground(name))
    instance = ours.start(name, variables=values(log=""))
    modify(ours, instance, instruct("+review"))
    (task,) = ours.get("task", processInstanceId=instance, taskDefinitionKey="review")
    cases = [
        (instruct("+work", variables=LOCAL), "parallel path"),
        (instruct("+and"), "startTransition with: x-and, y-and"),
        (instruct("+plain"), "asynchronous continuation"),
        (instruct("+work " * 101), "at most 100"),
        ([{"type": "cancel", "transitionInstanceId": "1"}], "transitionInstanceId"),
        (
            [{"type": "cancel", "activityInstanceId": ours.start(name, variables=values(log=""))}],
            "no activity instance",
        ),
    ]
    for instructions, text in cases:
        assert_refused(modify(ours, instance, instructions, **SKIPS), 400, text)
    response = ours.send("PUT", f"execution/{task['executionId']}/localVariables/x", json={"value": 1})
    assert_refused(response, 400, "parallel path")
    assert draw(ours, instance) == "review sub(a)"


def test_a_model_of_camunda8_follows_instructions_too(ours, name):
    ours.deploy(build.process(build.start(), *(build.service_task(it, name) for it in "abc"), process_id=name))
    instance = ours.post(f"process-definition/key/{name}/start", startInstructions=instruct(">a"))["id"]

    modify(ours, instance, instruct("-b >b"))

    assert draw(ours, instance) == "c"
