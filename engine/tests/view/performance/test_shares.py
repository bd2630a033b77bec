"""A step's share is what it adds to the duration, and a median says how running instances can still move it."""

import random
from collections import Counter
from itertools import count

import pytest
from tests.languages.bpmn import build as b
from tests.view.scenario import ViewScenario

PATH = "processes/process/performance"


def pause(name, seconds):
    return b.catch(name, b.timer(f"PT{seconds}S"))


def run_for(shop, seconds):
    shop.start()
    for _ in range(seconds):
        shop.wait(1)


def read_shares(shop):
    return {it["element_id"]: it["time_share"] for it in shop.ask(PATH)["steps"] if it["time_share"]}


def generate(dice, names, depth):
    """Return a block's path, and the seconds that each step adds. These follow from the block's structure alone."""
    name = f"e{next(names)}"
    shape = dice.choice(["sequence", "sequence", "parallel", "parallel", "items"]) if depth else "pause"
    if shape == "pause":
        # With so few values, steps of different branches often end at the same time.
        seconds = dice.randint(1, 3)
        return [pause(name, seconds)], Counter({name: seconds})
    path, added = generate(dice, names, depth - 1)
    if shape == "items":
        is_sequential = dice.random() < 0.5
        scope = b.subprocess(name, b.start(f"{name}-start"), *path, loop=b.loop("=[1, 2]", sequential=is_sequential))
        return [scope], added + added if is_sequential else added
    other_path, other_added = generate(dice, names, depth - 1)
    if shape == "sequence":
        return path + other_path, added + other_added
    if added.total() == other_added.total():
        other_path.append(pause(f"{name}-more", 1))
        other_added[f"{name}-more"] = 1
    join = f"{name}-join"
    branches = [it for it in other_path if isinstance(it, list)]
    branches.append([name, *(it for it in other_path if not isinstance(it, list)), join])
    block = [b.parallel(name), *path, b.parallel(join), *branches]
    return block, max(added, other_added, key=Counter.total)


@pytest.mark.parametrize("seed", range(40))
def test_the_shares_of_a_generated_model_are_those_of_its_longest_path(seed):
    path, added = generate(random.Random(seed), count(), 4)
    shop = ViewScenario(b.process(b.start(), *path, b.end()))

    run_for(shop, added.total())

    assert shop.ask(PATH)["summary"]["mean_ms"] == 1000 * added.total()
    assert read_shares(shop) == pytest.approx({name: seconds / added.total() for name, seconds in added.items()})


@pytest.mark.parametrize(("seconds", "shares"), [(1, {"work": 1.0}), (8, {"work": 0.2, "remind": 0.8})])
def test_a_non_interrupting_event_counts_only_if_its_path_ends_last(seconds, shares):
    reminder = [b.boundary("late", "scope", b.timer("PT2S"), interrupting=False), pause("remind", seconds)]
    scope = b.subprocess("scope", b.start("begin"), pause("work", 5))
    shop = ViewScenario(b.process(b.start(), b.parallel("fork"), ["fork", pause("beside", 3)], scope, reminder))

    run_for(shop, 10)

    assert read_shares(shop) == pytest.approx(shares)


def test_a_branch_that_was_terminated_adds_nothing():
    ending = ["fork", pause("winner", 2), b.end("stop", b.terminate())]
    shop = ViewScenario(b.process(b.start(), b.parallel("fork"), ending, pause("loser", 5)))

    run_for(shop, 2)

    assert read_shares(shop) == {"winner": 1.0}


def test_open_items_count_once_and_a_waiting_join_not_at_all():
    picking = ["fork", b.service_task("pick", loop=b.loop("=[1, 2, 3]")), "join"]
    path = [b.parallel("fork"), picking, ["fork", "join"], b.service_task("check"), b.parallel("join")]
    shop = ViewScenario(b.process(b.start(), *path))

    run_for(shop, 3)

    assert read_shares(shop) == pytest.approx({"pick": 0.5, "check": 0.5})


@pytest.mark.parametrize(("running", "lowest", "highest"), [(0, 20, 20), (2, 10, 30), (4, 5, None)])
def test_the_median_has_the_range_that_running_instances_leave_open(running, lowest, highest):
    shop = ViewScenario(b.process(b.start(), b.service_task("pay")))
    for seconds in (10, 20, 30):
        run_for(shop, seconds)
        shop.complete("pay")
    for _ in range(running):
        shop.start()
    shop.wait(5)

    found = shop.ask(PATH)["summary"]["median_range"]

    assert found["lowest_ms"] == pytest.approx(1000 * lowest, rel=0.015)
    assert found["highest_ms"] == (highest and pytest.approx(1000 * highest, rel=0.015))


def test_a_jam_at_a_splitting_gateway_has_its_share():
    shop = ViewScenario(
        b.process(
            b.start(), b.inclusive("split"), b.when("=false"), b.end(), ["split", b.when("=false"), b.end("other")]
        )
    )

    run_for(shop, 2)

    assert read_shares(shop) == {"split": 1.0}


def test_a_task_that_is_claimed_by_its_completion_has_no_working_time():
    shop = ViewScenario(b.process(b.start(), b.user_task("check", native=True)))
    run_for(shop, 5)
    (task,) = shop.engine.state.user_tasks
    shop.do(shop.engine.change_user_task, task, {"assignee": "ada"})
    shop.wait(0.1)

    shop.do(shop.engine.complete_user_task, task)

    assert shop.ask(PATH)["steps"][0]["mean_working_ms"] is None
