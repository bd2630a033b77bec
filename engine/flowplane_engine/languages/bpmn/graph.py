"""A process as the core walks it: a graph of elements, built once for each version by `reader`.

The reader does the work, so that the core has few cases:

- A multi-instance activity becomes two elements with the same id: a LOOP, which has the flows and boundary events,
  and the activity in it, which is entered once for each item.
- An ad hoc subprocess becomes two elements too: an AD_HOC, which holds its event subprocesses, and an AD_HOC_FLOW in
  it, which holds all other elements and is entered once for each activation.
- Whatever can happen while an element is active is in one list, `catches`: its boundary events, the event subprocesses
  in it, the events behind an event-based gateway, or the element itself.
- A link event is a sequence flow.
- A script task is an element that completes at once and maps a result.

The log names elements by their index. A deployment's event holds the ids in the order of these indexes, so that a later
reader gives every element the same index again.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, StrEnum
from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn.problems import quote_name
from flowplane_engine.languages.feel import Expression

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.camunda7_settings import Settings
    from flowplane_engine.languages.bpmn.job_kinds import ListenerEvent
    from flowplane_engine.languages.bpmn.warnings import ModelWarning


class Behavior(Enum):
    """What an element does once it is entered."""

    PASS = "completes at once"  # noqa: S105 - no password
    CATCH = "waits for an event"
    JOB = "waits for a worker"
    JOIN = "waits for tokens on its other incoming flows"
    SCOPE = "holds elements of its own"
    LOOP = "repeats the activity in it"
    AD_HOC = "runs the elements that an expression or a client chooses"
    AD_HOC_FLOW = "holds one chosen element and those that follow it"
    CALL = "runs another process"
    DECIDE = "evaluates a decision"
    THROW = "makes an event happen"


class EventType(Enum):
    """The type of event that an element catches or throws."""

    TIMER = "timer"
    MESSAGE = "message"
    SIGNAL = "signal"
    ERROR = "error"
    ESCALATION = "escalation"
    COMPENSATION = "compensation"
    TERMINATE = "terminate"
    CONDITIONAL = "conditional"


class ResourceKind(StrEnum):
    """What has versions. The log holds these values."""

    PROCESS = "process"
    DECISION = "decision"
    DMN_FILE = "DMN file"
    FORM = "form"


@dataclass(frozen=True, slots=True)
class Binding:
    """Chooses another version than the latest.

    Attributes:
        selector: gives the tag or the number. Without it, the version is that of the same deployment.
        is_by_number: only Camunda 7 has such bindings.
    """

    selector: Expression | None
    is_by_number: bool = False


class TimerKind(Enum):
    """How a timer's expression is read."""

    DATE = "date"
    DURATION = "duration"
    CYCLE = "cycle"


@dataclass(slots=True, eq=False)
class Condition:
    """The condition of a conditional event. It is checked again when one of its variables is created or updated."""

    expression: Expression
    variable_names: frozenset[str]
    sees_creation: bool
    sees_update: bool


@dataclass(slots=True, eq=False)
class EventDefinition:
    """An event that an element catches or throws.

    Attributes:
        name: the message's or signal's name, or the code of an error or escalation ("" catches all of them); for
            compensation the id of the activity to compensate, "" for all of the scope.
        correlation_key: of a message that a running instance waits for.
        timer: the date, duration or cycle.
    """

    type: EventType
    name: Expression
    correlation_key: Expression
    timer: Expression
    timer_kind: TimerKind = TimerKind.DURATION
    condition: Condition | None = None


@dataclass(slots=True, eq=False)
class SequenceFlow:
    """A connection between two elements. `index` is its position among the target's incoming flows."""

    index: int
    source: Element
    target: Element
    condition: Expression | None = None
    id: str = ""


@dataclass(slots=True, eq=False)
class Mapping:
    """Writes the value of an expression to a variable, or, with a longer path, to a property of one."""

    target: tuple[str, ...]
    source: Expression


@dataclass(slots=True, eq=False)
class Job:
    """A job definition. `computed_headers` are evaluated when the job is created. User tasks have form and texts."""

    type: Expression
    retries: Expression
    headers: bytes = b"{}"
    computed_headers: dict[str, Expression] = field(default_factory=dict)
    form_id: str = ""
    form_binding: Binding | None = None
    name: str = ""
    priority: Expression | None = None
    description: str = ""


@dataclass(slots=True, eq=False)
class Call:
    """The process that a call activity starts.

    Attributes:
        returns_all_variables: all its variables come back, not only those that output mappings name.
        passes_all_variables: it gets everything that the call activity sees, not only what input mappings create.
        business_id: gives its business id, in place of the caller's.
    """

    process_id: Expression
    returns_all_variables: bool = True
    passes_all_variables: bool = True
    binding: Binding | None = None
    business_id: Expression | None = None


@dataclass(slots=True, eq=False)
class DecisionCall:
    """The decision that a business rule task evaluates, and the variable for its result."""

    decision_id: Expression
    result_name: str
    binding: Binding | None = None


@dataclass(slots=True, eq=False)
class Loop:
    """How a multi-instance activity repeats.

    Attributes:
        item_name: the variable that holds the item in each instance, or "".
        results_name: the variable that gets the list of results, or "".
        result: what an instance adds to this list.
        own_result_name: the variable that `result` reads, or ""; it belongs to each instance, so that instances which
            run in parallel do not overwrite each other's.
        shows_results: an expression within the activity may read the list of results while it is being filled.
    """

    items: Expression
    is_sequential: bool
    item_name: str
    results_name: str
    result: Expression
    own_result_name: str
    completion_condition: Expression | None
    shows_results: bool = False


@dataclass(slots=True, eq=False)
class AdHoc:
    """How an ad hoc subprocess runs.

    Attributes:
        element_ids: gives the elements to activate when it is entered.
        cancels_remaining: what is active is terminated once the completion condition holds.
        results_name, result, own_result_name: as in `Loop`, with one result for each flow.
        worker: the job whose results choose the elements and the end, in place of the expressions.
        local_names: the variables that `result` reads, and that therefore stay in the flow that writes them.
        elements: those that can be activated, by id.
        description: those without an incoming flow, as JSON for whoever chooses among them.
        agent_names: the variables of an AI agent, which nothing inside it can change. Without an agent, there are none.
        kept_names: those of them that stay in the flow that writes them. The others are dropped.
    """

    element_ids: Expression
    completion_condition: Expression | None
    cancels_remaining: bool
    results_name: str
    result: Expression
    own_result_name: str
    worker: Job | None = None
    local_names: frozenset[str] = frozenset()
    elements: dict[str, Element] = field(default_factory=dict)
    description: bytes = b"[]"
    agent_names: frozenset[str] = frozenset()
    kept_names: frozenset[str] = frozenset()


@dataclass(slots=True, eq=False, repr=False)
class Element:
    """An element of a process.

    Attributes:
        index: its identifier in the log.
        scope: the element around it; None for the process itself. The activity in a LOOP has the LOOP.
        is_exclusive: takes only the first flow whose condition holds.
        is_unconditional: a token leaves on every outgoing flow, without reading variables.
        incoming: how many flows lead here.
        upstream: for a joining inclusive gateway, all elements from which a token can still come.
        has_inclusive_join: a SCOPE in which such a gateway waits.
        event: the event that it catches or throws.
        is_interrupting: its event terminates the activity or scope that it is attached to.
        catches: elements whose events can happen while this one is active.
        start: where the token of a SCOPE begins.
        compensation_handler: the activity that undoes this activity once it has completed.
        body: the activity that a LOOP repeats, or the AD_HOC_FLOW of an AD_HOC.
        ad_hoc: the settings that an AD_HOC and its AD_HOC_FLOW share.
        reads_variables: whether entering it reads variables.
        has_conditions: one of its `catches` is a conditional event.
        listener_headers: its own task headers, which its listeners get too.
        mapped_inputs: how many of its `inputs` precede start listeners. A script may follow them.
        local_payload_names: of an event subprocess, the variables of its event that stay in it.
        script: the expression of a script task that evaluates it as its only output mapping.
        camunda7: every element of a Camunda 7 model has these, in place of `inputs`, `outputs` and `listeners`.
    """

    id: str
    index: int
    process: Process
    scope: Element | None
    behavior: Behavior
    outgoing: list[SequenceFlow] = field(default_factory=list)
    default_flow: SequenceFlow | None = None
    is_exclusive: bool = False
    is_unconditional: bool = True
    incoming: int = 0
    upstream: frozenset[Element] = frozenset()
    has_inclusive_join: bool = False
    inputs: list[Mapping] = field(default_factory=list)
    outputs: list[Mapping] = field(default_factory=list)
    event: EventDefinition | None = None
    is_interrupting: bool = True
    catches: list[Element] = field(default_factory=list)
    start: Element | None = None
    compensation_handler: Element | None = None
    body: Element | None = None
    loop: Loop | None = None
    ad_hoc: AdHoc | None = None
    job: Job | None = None
    call: Call | None = None
    decision: DecisionCall | None = None
    reads_variables: bool = True
    has_conditions: bool = False
    listeners: dict[ListenerEvent, list[Job]] = field(default_factory=dict)
    listener_headers: bytes = b"{}"
    mapped_inputs: int = 0
    local_payload_names: frozenset[str] = frozenset()
    script: Expression | None = None
    camunda7: Settings | None = None
    name: str = ""

    @property
    def label(self) -> str:
        """What a sentence calls it, in quotes."""
        return quote_name(self.name, self.id)

    @property
    def condition(self) -> Condition | None:
        """The condition that it waits for, if it is a conditional event or an event subprocess that one starts."""
        return None if self.event is None else self.event.condition

    def __repr__(self) -> str:
        return f"<{self.behavior.name} {self.id}>"


@dataclass(slots=True, weakref_slot=True, eq=False, repr=False)
class Process:
    """One version of a process.

    Attributes:
        key, version: given by the engine at deployment; 0 before.
        xml: the whole file it came in.
        elements: by index; None where a later reader no longer has the element.
        by_id: elements by their BPMN id; a LOOP, not the activity in it.
        flows: sequence flows by their BPMN id.
        compensated: the activity of each compensation boundary event, by the event's id.
        root: the process as an element, which holds all others.
        start_events: those that a message, timer or signal triggers.
        start_form_id: the form that its start event without a trigger links.
        copies_collections: its calls always pass their output collections on (`core.execution.calls`).
        adopts_correlation_key: the key of a message that starts an instance becomes its business key.
        passes_business_ids: its calls follow their `business_id`, which releases before 1.10.0 have ignored.
        former_id: the id that an imported version had in Camunda 7.
        imported_key: the key of the imported version that it is or follows, or 0 (`core.imports.forms`).
        may_read: the answers of `may_process_read` so far, by the names of variables.
        warnings: what it asks for that will not be done; only while it is being deployed.
        bound: the versions in its deployment that its bindings may ask for (`core.flow.bindings`); given at deployment.
        latest_feature: what releases before 1.10.0 cannot read in it, as a plural, or "".
        newest_feature: what releases before 1.9.0 cannot read in it, as a plural, or "".
        recent_feature: what releases before 1.7.0 cannot read in its texts, as a plural, or ""; as `warnings`.
        resource_name: the name of its file; given at deployment.
        start_messages: the names of the messages that start it, with their start events' indexes; given at deployment.
    """

    id: str
    key: int
    version: int
    xml: bytes
    elements: list[Element | None] = field(default_factory=list)
    element_ids: list[str] = field(default_factory=list)
    by_id: dict[str, Element] = field(default_factory=dict)
    flows: dict[str, SequenceFlow] = field(default_factory=dict)
    compensated: dict[str, Element] = field(default_factory=dict)
    root: Element = field(init=False)
    start_events: list[Element] = field(default_factory=list)
    name: str = ""
    version_tag: str = ""
    start_form_id: str = ""
    may_read: dict[str, bool] = field(default_factory=dict)
    copies_collections: bool = False
    adopts_correlation_key: bool = False
    passes_business_ids: bool = False
    former_id: str = ""
    imported_key: int = 0
    warnings: list[ModelWarning] = field(default_factory=list)
    start_form_binding: Binding | None = None
    bound: dict[str, int] = field(default_factory=dict)
    recent_feature: str = ""
    newest_feature: str = ""
    latest_feature: str = ""
    resource_name: str = ""
    start_messages: dict[str, int] = field(default_factory=dict)
    is_camunda7: bool = False

    @property
    def has_business_ids(self) -> bool:
        """Whether any of its calls sets a business id."""
        return any(it is not None and it.call is not None and it.call.business_id is not None for it in self.elements)

    @property
    def has_job_priorities(self) -> bool:
        """Whether any of its jobs has a priority."""
        jobs = [it.ad_hoc.worker if it.ad_hoc else it.job for it in self.elements if it is not None]
        return any(job is not None and job.priority is not None for job in jobs)

    def __repr__(self) -> str:
        return f"<Process {self.id} version {self.version}>"
