"""Answers for other processes need no task, share no context, and can be withdrawn."""

import asyncio
import socket
from contextvars import ContextVar

from flowplane_engine.support.answers import Answers
from flowplane_engine.support.channel import Channel
from flowplane_engine.support.replies import Reply

AUTHOR = ContextVar("author", default=b"nobody")


def test_a_channel_answers_a_reply_without_a_task_and_forgets_its_context():
    def answer(content):
        before = AUTHOR.get()
        AUTHOR.set(content)
        return Reply(None, b"%b among %d tasks" % (before, len(asyncio.all_tasks())))

    async def play():
        asking, answering = [await Channel.open(end, answer) for end in socket.socketpair()]
        async with asking, answering:
            return [await asking.request(b"ada"), await asking.request(b"bob")]

    # This test, and the receiver at each end.
    assert asyncio.run(play()) == [b"nobody among 3 tasks"] * 2


def test_an_error_is_delivered_and_a_withdrawn_answer_is_not():
    delivered = []

    def deliver(read):
        try:
            delivered.append(read())
        except LookupError:
            delivered.append("refused")

    async def play():
        answers = Answers()
        written = asyncio.get_running_loop().create_future()
        answers.start("refused", lambda: {}["unknown"], deliver)
        answers.start("written", lambda: Reply(written, b"done"), deliver)
        answers.start("endless", asyncio.Event().wait, deliver)
        await asyncio.sleep(0)
        answers.withdraw("endless")
        written.set_result(None)
        await answers.wait(60)
        return len(asyncio.all_tasks())

    assert asyncio.run(play()) == 1
    assert delivered == ["refused", b"done"]
