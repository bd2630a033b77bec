"""What an instance has got from outside and what it has done, in terms that hold for any version of its models."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import lru_cache
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.core.tables.instances import Job, MessageSubscription, SignalSubscription, Timer
from flowplane_engine.core.tasks.user_tasks import decode_headers
from flowplane_engine.core.variables.values import own_json, visible_json
from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.forms import EMBEDDED_PREFIX, read_start_form, read_task_form
from flowplane_engine.languages.bpmn.job_kinds import JobKind
from flowplane_engine.languages.bpmn.reading.activities import FORM_KEY_HEADER
from flowplane_engine.view.playing.play import find_element

if TYPE_CHECKING:
    from flowplane_engine.core.tables.instances import Wait
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.view.playing.play import Answer, Place, Places, Play, Step, WaitPlace

BY_KEY: Final = "The path may depend on the instance's key, which a replay cannot repeat."


class Move(NamedTuple):
    """An input. It goes to the wait at a place, or else it writes its variables to the element instance at `scope`.

    `addressed_variables` is what `digest_addressed` has returned for that wait.
    """

    time: int
    answer: Answer
    wait: WaitPlace | None = None
    scope: Place = 0
    addressed_variables: int = 0


@dataclass(slots=True)
class Question:
    """What a wait has asked of the outside. An answer holds for another wait only as far as that asks the same.

    Attributes:
        request: what its element asks, such as a job's type, headers, form and inputs, or a timer's schedule.
        context: a digest of all variables, and of the business id, that the worker of a job sees.
        failure_rules: what decides the effect of a job's failure.
        is_taken_by_agent: the built-in agent has taken the job, which the engine then treats differently.
    """

    opened_at: int
    request: tuple[object, ...]
    context: int = 0
    failure_rules: tuple[object, ...] = ()
    has_failed: bool = False
    is_taken_by_agent: bool = False
    closed_at: float = inf

    @classmethod
    def of(cls, play: Play, wait: Wait) -> Question:
        """Return the question of a wait that has just opened."""
        match wait:
            case Job():
                settings = wait.owner.element.camunda7
                errors = [(it.condition.text, it.code) for it in settings.error_definitions] if settings else []
                request = wait.type, *_describe_settings(wait), hash(own_json(wait.owner))
                seen = play.engine.job_variables(wait), wait.owner.find_business_id()
                return cls(play.now, request, hash(seen), (wait.retries, errors))
            case MessageSubscription() if wait.owner.element.camunda7 is not None:
                # Without a business key, its correlation key is the instance's own key, which differs in each play.
                return cls(play.now, (wait.name, wait.business_id))
            case MessageSubscription():
                address = wait.name, wait.correlation_key, wait.business_id
                return cls(play.now, (*address, _describe_inbound(find_element(wait))))
            case SignalSubscription():
                return cls(play.now, (wait.name,))
            case Timer():
                return cls(play.now, (wait.due, wait.interval, wait.repetitions))
        return cls(play.now, ())


def digest_addressed(wait: Wait) -> int:
    """Return a digest of the variables by which a sender can find a wait. In Camunda 7, any variable may correlate."""
    if not isinstance(wait, MessageSubscription) or wait.owner.element.camunda7 is None:
        return 0
    return hash(visible_json(wait.owner))


def _describe_settings(job: Job) -> tuple[object, ...]:
    """Return a job's headers and its form, without the keys that differ from one engine to the next."""
    if job.kind is JobKind.TASK_LISTENER:
        return ()
    element = job.owner.element
    headers = decode_headers(job.headers)
    if element.job is not None and element.job.form_id:
        headers.pop(FORM_KEY_HEADER, None)
        return headers, element.job.form_id
    reference = headers.get(FORM_KEY_HEADER, "")
    if reference.startswith(EMBEDDED_PREFIX):
        return headers, _read_embedded_form(element, reference)
    return (headers,)


@lru_cache(maxsize=64)
def _read_embedded_form(element: Element, reference: str) -> str:
    return read_task_form(element.process.xml, element.id, reference)


@lru_cache(maxsize=64)
def describe_trigger(start: Element) -> tuple[object, ...]:
    """Return what decides whether a start event starts an instance, and with which variables."""
    process = start.process
    if (event := start.event) is None:
        return process.start_form_id, read_start_form(process.xml, process.id, process.is_camunda7)
    condition = event.condition and event.condition.expression.text
    return event.type, event.name.text, event.timer.text, condition, _describe_inbound(start)


def _describe_inbound(element: Element) -> dict[str, str] | None:
    """Return the settings of an inbound connector, which decide whether a message is sent, and with which variables."""
    return _read_inbound_settings(element.process.xml).get(element.id)


@lru_cache(maxsize=64)
def _read_inbound_settings(file: bytes) -> dict[str, dict[str, str]]:
    elements = document.parse_xml(file).iter(f"{document.BPMN}*")
    properties = {document.attribute(it, "id"): document.read_properties(it) for it in elements}
    return {element_id: it for element_id, it in properties.items() if "inbound.type" in it}


@dataclass
class Script:
    """A recorded instance, as its own versions have played it again.

    Attributes:
        seed: gives both plays the same random values.
        cancelled_at: when somebody has cancelled the instance, or None.
        has_inexact_id: see `Recording`.
    """

    start: Element
    variables: bytes
    business_id: str
    started_at: int
    cancelled_at: int | None
    has_inexact_id: bool = False
    seed: int = 0
    places: Places = field(default_factory=dict)
    moves: list[Move] = field(default_factory=list)
    questions: dict[WaitPlace, Question] = field(default_factory=dict)
    steps: list[Step] = field(default_factory=list)
