"""The warnings about parallel paths are at the elements that can run beside another path, and at no others."""

import pytest
from tests.core.camunda7.build import Camunda7, chain, external, flow, line, listener, node, parameters, subprocess, tag
from tests.core.camunda7.differences import SET_LOCAL, assign, fork, handle, user

SETS = node("task", "it", SET_LOCAL)
JOIN = node("parallelGateway", "join")
SIGNAL = tag("signalEventDefinition", signalRef="signal")
TERMINATE = node("endEvent", "stop", tag("terminateEventDefinition"))


def find_warned(file, text):
    return [it.element_id for it in Camunda7(file).deployed[0].warnings if text in it.message]


def on_signal(*path, interrupts="false"):
    return chain(node("boundaryEvent", "alarm", SIGNAL, attachedToRef="a", cancelActivity=interrupts), *path)


LOCALS = {
    "both paths": (fork([SETS], [node("task", "other", SET_LOCAL)]), ["it", "other"]),
    "a read": (fork([user("it", name="${execution.getVariableLocal('v')}")], [user("b")]), ["it"]),
    "a flow": (fork([user("b")], beside=user("a") + flow("fork", "a", SET_LOCAL.replace("start", "take"))), ["fork-a"]),
    "a task with two flows": (fork([SETS], [user("b")], kind="task"), ["it"]),
    "after an event": (line(user("a"), beside=on_signal(SETS)), ["it"]),
    "beside an event's path": (line(user("a"), SETS, beside=on_signal(user("b"))), ["it"]),
    "beside an event subprocess": (line(SETS, beside=handle(SIGNAL, "on", "false")), ["it"]),
    "after a join of only some": (
        fork([user("a"), JOIN, SETS], [user("b")], [user("c")], beside=flow("b", "join")),
        ["it"],
    ),
    "one path": (line(SETS), []),
    "after a choice": (
        fork([SETS], kind="exclusiveGateway", beside=user("b") + flow("fork", "b", condition="${b}")),
        [],
    ),
    "after the join": (fork([user("a")], [user("b")], join=JOIN, beside=SETS + flow("join", "it")), []),
    "after the join, in a loop": (
        fork([user("a")], [user("b")], kind="task", join=JOIN, beside=SETS + flow("join", "it") + flow("it", "fork")),
        [],
    ),
    "after an interruption": (line(user("a"), beside=on_signal(SETS, interrupts="true")), []),
    "in a subprocess": (fork([subprocess("own", SETS)], [user("b")]), []),
    "in a scope": (fork([external("it", SET_LOCAL)], [user("b", SET_LOCAL, parameters({"a": "1"}))]), []),
    "of a task": (fork([user("it", listener("create", "task.setVariableLocal('v', 1)", "task"))], [user("b")]), []),
}


@pytest.mark.parametrize("case", LOCALS)
def test_a_local_variable_gets_a_warning_where_paths_would_share_it(case):
    file, expected = LOCALS[case]

    assert find_warned(file, "on a parallel path") == expected


def delegate(task_id, **attributes):
    return node("serviceTask", task_id, c_class="a.Step", **attributes)


ORDERS = {
    "a write and a read": ([assign("a", "v", "1")], [user("b", name="${v}")], True),
    "a listener's write": (
        [user("a", listener("start", "execution.setVariable('v', 1)"))],
        [assign("b", "v", "2")],
        True,
    ),
    "inside a subprocess": ([subprocess("own", assign("a", "v", "1"))], [user("b", name="${v}")], True),
    "after a subprocess": ([subprocess("own"), assign("a", "v", "1")], [user("b", name="${v}")], True),
    "two delegates": ([delegate("a")], [delegate("b")], True),
    "an end of all paths": ([assign("a", "v", "1")], [TERMINATE], True),
    "other variables": ([assign("a", "v", "1")], [assign("b", "w", "${u}")], False),
    "only reads": ([user("a", name="${v}")], [user("b", name="${v}")], False),
    "after a wait": ([user("wait"), assign("a", "v", "1")], [user("b", name="${v}")], False),
    "outputs of tasks that wait": ([external("a", parameters((), {"v": "${w}"}))], [assign("b", "w", "1")], False),
    "an asynchronous delegate": ([delegate("a", c_asyncBefore="true")], [delegate("b")], False),
}


@pytest.mark.parametrize("case", ORDERS)
def test_a_fork_gets_a_warning_if_the_order_of_its_paths_can_show(case):
    one, other, is_warned = ORDERS[case]

    assert find_warned(fork(one, other), "paths that alternate") == ["fork"] * is_warned
    assert find_warned(fork(other, one), "paths that alternate") == ["fork"] * is_warned


def test_a_join_gets_a_warning_if_an_event_can_send_it_several_tokens():
    file = line(user("a"), JOIN, beside=on_signal(user("b")) + flow("b", "join"))

    assert find_warned(file, "several tokens") == ["join"]


@pytest.mark.parametrize("kind", ["parallelGateway", "inclusiveGateway"])
def test_paths_with_a_choice_that_all_reach_their_join_get_no_warning(kind):
    choice = node("exclusiveGateway", "choice", default="choice-b")
    path = [choice, user("b"), node("exclusiveGateway", "merge")]
    shortcut = flow("choice", "merge", condition="${quick}")

    file = fork([user("a")], path, kind=kind, join=node(kind, "join"), beside=shortcut)

    assert Camunda7(file).deployed[0].warnings == []


def test_a_model_with_too_many_forks_says_so_and_still_warns_of_local_variables():
    steps = [node("task", f"step{n}") for n in range(500)]
    sides = "".join(node("endEvent", f"end{n}") + flow(f"step{n}", f"end{n}") for n in range(500))

    warnings = Camunda7(line(*steps, user("wait"), SETS, beside=sides)).deployed[0].warnings

    assert [it.element_id for it in warnings] == ["process", "it"]
    assert "too many parallel paths" in warnings[0].message
