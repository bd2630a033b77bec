"""Answers scrapes and task counters while the view does not run. Nothing changes meanwhile, or it would run."""

from __future__ import annotations

import copy
import time
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, TypeAlias

from flowplane_engine.node.view_host.view_child import RESPONSE_SECONDS
from flowplane_engine.protocol.earlier_releases import read_any_response

if TYPE_CHECKING:
    from flowplane_engine.node.view_host.view_child import ViewChild
    from flowplane_engine.protocol.messages import ClientRequest, Response

_MAX_QUESTIONS: Final = 500
_MAX_BYTES: Final = 4 * 1024 * 1024
_KEPT_SECONDS: Final = 3600

# The scopes name the caller, so nobody gets another's answer.
_Key: TypeAlias = tuple[str, frozenset[str] | None]


class LastAnswers:
    """Notes which questions recur, and puts them to the view just before it stops."""

    def __init__(self, view: ViewChild) -> None:
        self._view = view
        self._questions: dict[_Key, tuple[float, ClientRequest]] = {}
        self._answers: dict[_Key, Response] = {}

    def find(self, call: ClientRequest) -> Response | None:
        """Note a question, and return its last answer if there is one."""
        key = call.target, call.scopes
        self._questions.pop(key, None)
        self._questions[key] = time.monotonic(), copy.copy(call)
        if len(self._questions) > _MAX_QUESTIONS:
            del self._questions[next(iter(self._questions))]
        return self._answers.get(key)

    async def renew(self) -> None:
        """Ask the view again. Raises as `ViewChild.call`."""
        self.forget()
        size = 0
        for key, (asked_at, call) in list(self._questions.items()):
            if time.monotonic() - asked_at > _KEPT_SECONDS:
                self._questions.pop(key, None)
                continue
            reply = await self._view.call(copy.copy(call), time.monotonic() + RESPONSE_SECONDS)
            response = read_any_response(call, reply)
            if response.status == HTTPStatus.OK and size + len(response.body) <= _MAX_BYTES:
                size += len(response.body)
                self._answers[key] = response

    def forget(self) -> None:
        """Drop the answers, because they may be out of date."""
        self._answers.clear()
