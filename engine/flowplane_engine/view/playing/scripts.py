"""What an instance has got from outside and what it has done, in terms that hold for any version of its models."""

from __future__ import annotations

from dataclasses import dataclass, field
from math import inf
from typing import TYPE_CHECKING, NamedTuple

from flowplane_engine.core.tables.instances import Job, MessageSubscription, SignalSubscription, Timer
from flowplane_engine.core.tasks.user_tasks import decode_headers
from flowplane_engine.languages.bpmn.reading.activities import FORM_KEY_HEADER

if TYPE_CHECKING:
    from flowplane_engine.core.tables.instances import Wait
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.view.playing.play import Answer, Place, Places, Play, Step, WaitPlace


class Move(NamedTuple):
    """An input. It goes to the wait at a place, or else it writes its variables to the element instance at `scope`."""

    time: int
    answer: Answer
    wait: WaitPlace | None = None
    scope: Place = 0


@dataclass(slots=True)
class Question:
    """What a wait has asked of the outside. An answer holds for another wait only as far as that asks the same.

    Attributes:
        addressee: who or what answers, such as a job's type, or a timer's schedule.
        details: what the worker of a job sees.
        failure_rules: what decides the effect of a job's failure.
    """

    opened_at: int
    addressee: tuple[object, ...]
    details: tuple[object, ...] = ()
    failure_rules: tuple[object, ...] = ()
    has_failed: bool = False
    closed_at: float = inf

    @classmethod
    def of(cls, play: Play, wait: Wait) -> Question:
        """Return the question of a wait that has just opened."""
        match wait:
            case Job():
                headers = decode_headers(wait.headers)
                # Each deployment gives a form another key.
                headers.pop(FORM_KEY_HEADER, None)
                settings = wait.owner.element.camunda7
                errors = [(it.condition.text, it.code) for it in settings.error_definitions] if settings else []
                details = headers, hash(play.engine.job_variables(wait))
                return cls(play.now, (wait.type,), details, (wait.retries, errors))
            case MessageSubscription():
                return cls(play.now, (wait.name, wait.correlation_key))
            case SignalSubscription():
                return cls(play.now, (wait.name,))
            case Timer():
                return cls(play.now, (wait.due, wait.interval, wait.repetitions))
        return cls(play.now, ())


@dataclass
class Script:
    """A recorded instance, as its own versions have played it again.

    Attributes:
        seed: gives both plays the same UUIDs.
        cancelled_at: when somebody has cancelled the instance, or None.
    """

    start: Element
    variables: bytes
    business_id: str
    started_at: int
    seed: int
    cancelled_at: int | None
    places: Places = field(default_factory=dict)
    moves: list[Move] = field(default_factory=list)
    questions: dict[WaitPlace, Question] = field(default_factory=dict)
    steps: list[Step] = field(default_factory=list)
