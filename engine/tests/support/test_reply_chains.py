"""A step after a reply runs without a task, in its caller's context, and ends when its caller leaves."""

import asyncio
from contextvars import ContextVar, copy_context

import pytest
from flowplane_engine.support.replies import Reply
from flowplane_engine.support.reply_chains import follow, follow_outcome

CALLER = ContextVar("caller", default="")


async def add_later(number):
    await asyncio.sleep(0)
    return number + 1


def refuse(_):
    raise KeyError


def recover(read):
    try:
        return read()
    except KeyError:
        return Reply(None, "recovered")


@pytest.mark.parametrize("step", [lambda it: it + 1, lambda it: Reply(None, it + 1), add_later])
def test_a_step_gives_a_value_a_reply_or_a_coroutine(step):
    async def run():
        return await follow(Reply(None, 1), step)

    assert asyncio.run(run()) == 2


@pytest.mark.parametrize(
    ("error", "step"), [(KeyError(), pytest.fail), (None, refuse), (None, lambda _: Reply(None, error=KeyError()))]
)
def test_an_error_of_either_part_is_raised(error, step):
    async def run():
        await follow(Reply(None, 1, error), step)

    with pytest.raises(KeyError):
        asyncio.run(run())


def test_a_step_may_take_the_error():
    async def run():
        return await follow_outcome(Reply(None, error=KeyError()), recover)

    assert asyncio.run(run()) == "recovered"


def test_a_step_has_its_callers_context_and_no_task():
    def begin():
        CALLER.set("ada")
        return follow(Reply(None, 1), lambda _: (CALLER.get(), asyncio.current_task()))

    async def run():
        return await copy_context().run(begin)

    assert asyncio.run(run()) == ("ada", None)


@pytest.mark.parametrize("ended_waits", [0, 1])
def test_a_caller_that_leaves_ends_the_wait_and_begins_no_other(ended_waits):
    finished = []

    async def run():
        waits = [asyncio.Future(), asyncio.Future()]
        first, second = (Reply(wait).then(lambda read: finished.append(True) or read()) for wait in waits)
        outcome = follow(first, lambda _: second).start()
        if ended_waits:
            waits[0].set_result(None)
            await asyncio.sleep(0)
        outcome.cancel()
        await asyncio.wait([waits[ended_waits]])
        return waits[ended_waits].cancelled()

    assert asyncio.run(run())
    assert len(finished) == ended_waits + 1
