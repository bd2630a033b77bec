"""The responses of the routes that read the projection. Earlier releases lack the members that are not required."""

from datetime import datetime
from typing import Annotated, NotRequired, TypeAlias, TypedDict

from flowplane_engine.protocol.types import Page, about
from flowplane_engine.view.stalls.schemas import Stall

_BusinessKey: TypeAlias = Annotated[
    str | None,
    about("The variable chosen for the process, or else the business id. With `variables:read`, from engine 1.7.0 on."),
]
_CallerKey: TypeAlias = Annotated[
    str, about("The business key of the nearest caller that has one. With `variables:read`, from engine 1.8.0 on.")
]
_CalledCount: TypeAlias = Annotated[
    int, about("How many of the incidents are in called instances. Engines before 1.8.0 do not count those.")
]


class Stalls(TypedDict):
    """The stalls, the most urgent first."""

    items: Annotated[list[Stall], about("The problems, the most urgent first.")]
    total: Annotated[int, about("How many problems match, including any that `items` leaves out.")]
    stuck_count: Annotated[int, about("How many instances are stuck. Filters do not change it.")]


class Version(TypedDict):
    """A deployed version of a process."""

    definition_key: Annotated[str, about("The key of the process's version.")]
    version: Annotated[int, about("The number of the process's version.")]
    name: Annotated[str, about("The process's name, for people.")]
    deployed_at: Annotated[datetime, about("When this version was added.")]
    open_count: Annotated[int, about("How many instances are running. In the list of processes, of all versions.")]
    is_deleted: NotRequired[
        Annotated[bool, about("If true, the version is listed only because the history has instances of it.")]
    ]


class _ProcessFigures(Version):
    """What lists and details have in common."""

    process_id: Annotated[str, about("The process's id in its model.")]
    incident_count: Annotated[int, about("The open incidents, including those in the instances that it has called.")]
    called_incident_count: NotRequired[_CalledCount]
    is_paused: NotRequired[
        Annotated[bool, about("If true, the process gives no jobs to workers, and its timers wait.")]
    ]
    started_by_hour: Annotated[
        list[int], about("The starts in each of the last 24 hours, ending with the current one.")
    ]


class Process(_ProcessFigures):
    """A process, with its latest version."""

    median_ms: NotRequired[Annotated[int | None, about("Of those completed in 7 days, from engine 1.8.0 on.")]]
    typical_ms: Annotated[
        int | None, about("The geometric mean of the last 7 days' durations. Null if there are none.")
    ]


class Processes(TypedDict):
    """The processes, the most recently active first."""

    items: Annotated[list[Process], about("The processes, the most recently active first.")]
    total: Annotated[int, about("How many processes there are, including any that `items` leaves out.")]


class ProcessElement(TypedDict):
    """The tokens of all instances at an element."""

    name: Annotated[str, about("The element's name, for people.")]
    kind: Annotated[str, about("The type of the BPMN element, such as `serviceTask`.")]
    open_count: Annotated[int, about("The tokens that are at the element now.")]
    incident_count: Annotated[int, about("The open incidents there, including those in called instances.")]


class ProcessWarning(TypedDict):
    """Something that the model asks for, and that the engine does not do."""

    element_id: Annotated[str, about("The element that it concerns. It may be empty.")]
    code: Annotated[str, about("The kind of warning, for programs.")]
    message: Annotated[str, about("What the engine does not do, for people.")]


class ProcessDetail(_ProcessFigures):
    """One version of a process, with the list of all."""

    elements: Annotated[
        dict[str, ProcessElement], about("The tokens at each element of this version, by the element's id.")
    ]
    versions: Annotated[list[Version], about("Up to 200 versions of the process, the highest number first.")]
    warnings: NotRequired[
        Annotated[list[ProcessWarning], about("What this version asks for, and the engine does not do.")]
    ]


class Minutes(TypedDict):
    """The range in equal steps, ending with the current one. `open` and `incidents` have each step's highest minute."""

    first_at: Annotated[datetime, about("When the first step begins.")]
    step_minutes: NotRequired[Annotated[int, about("From engine 1.7.0 on. Before, a step is one minute.")]]
    started: Annotated[list[int], about("How many instances began in each step.")]
    open: Annotated[list[int], about("The highest number of running instances in each step.")]
    incidents: Annotated[list[int], about("The highest number of open incidents in each step.")]


class Overview(TypedDict):
    """The whole cluster at a glance."""

    open_count: Annotated[int, about("How many instances are running.")]
    incident_count: Annotated[int, about("How many incidents are open.")]
    worker_seen_at: Annotated[datetime | None, about("When any worker last asked for jobs. Null if none is known.")]
    by_minute: Annotated[Minutes, about("Starts, running instances and incidents over the requested range.")]
    stalls: Annotated[Stalls, about("The eight most urgent problems.")]
    processes: Annotated[Processes, about("The five most recently active processes.")]


class Rebuild(TypedDict):
    """The rebuild has begun."""


class Wait(TypedDict):
    """A job, timer or subscription of a token."""

    key: Annotated[str, about("Identifies the job, timer or subscription.")]
    kind: Annotated[str, about("What the token waits for, such as `job`, `timer` or `message`.")]
    name: Annotated[str, about("What it waits for, such as the job's type or the message's name.")]
    correlation_key: Annotated[str | None, about("The correlation key that a message must have. Null for other waits.")]
    state: Annotated[
        str | None, about("A job's state, such as `ready`. A timer or event is `held` while it must wait its turn.")
    ]
    waits_for_limit: NotRequired[
        Annotated[bool, about("True if the job is ready, and its type's limit holds it back.")]
    ]
    retries: Annotated[int | None, about("How many attempts a job has left.")]
    due_at: Annotated[
        datetime | None, about("When a timer fires, or when a job next changes by itself. Otherwise null.")
    ]
    element_id: Annotated[str, about("The element that waits, which may be a boundary event of the token's.")]
    element_name: Annotated[str, about("The element's name, for people.")]


class TokenIncident(TypedDict):
    """An open incident of a token."""

    key: Annotated[str, about("Identifies the incident, as in the filter `incident`.")]
    reason: Annotated[str, about("The kind of error, for programs.")]
    message: Annotated[str, about("What has failed, for people. It can quote the value of a variable.")]
    raised_at: Annotated[datetime, about("When the engine opened the incident.")]


class Cause(TypedDict):
    """A stuck token in a called instance at any depth, for which a call activity waits."""

    key: Annotated[str, about("The element instance at which the stuck token stands.")]
    instance_key: Annotated[str, about("The called instance that has the token.")]
    process_id: Annotated[str, about("The process's id in its model.")]
    process_name: Annotated[str, about("The process's name, for people.")]
    version: Annotated[int, about("The number of the process's version.")]
    element_id: Annotated[str, about("The element's id in its model.")]
    element_name: Annotated[str, about("The element's name, for people.")]
    stall_id: Annotated[str | None, about("The `id` of the problem that holds the token. Null if there is none.")]
    incidents: Annotated[list[TokenIncident], about("The token's first ten open incidents.")]


class _ElementInstance(TypedDict):
    """What tokens and the timeline have in common."""

    key: Annotated[str, about("The key of the element instance, which is one pass through the element.")]
    element_id: Annotated[str, about("The element's id in its model.")]
    element_name: Annotated[str, about("The element's name, for people.")]
    element_kind: Annotated[str, about("The type of the BPMN element, such as `serviceTask`.")]
    role: Annotated[str, about("What a token waits for here, such as `job`, `user_task`, `timer`, `event` or `join`.")]
    started_at: Annotated[datetime, about("When the token reached the element.")]
    worker: Annotated[str | None, about("The worker that took the job last. Null if none has.")]
    attempts: Annotated[int, about("How often workers have taken the job.")]
    failure: Annotated[str | None, about("The message of the job's last failure. Null if there was none.")]
    called_instance_key: Annotated[str | None, about("The instance that a call activity has started. Otherwise null.")]


class Token(_ElementInstance):
    """Where an instance stands, and what it waits for."""

    stall_id: Annotated[str | None, about("The `id` of the problem that holds the token. Null if there is none.")]
    waits: Annotated[list[Wait], about("The token's first ten jobs, timers and subscriptions.")]
    incidents: Annotated[list[TokenIncident], about("The token's first ten open incidents.")]
    is_held: NotRequired[
        Annotated[bool, about("True while a pause, a limit or a suspension keeps its instance still.")]
    ]
    is_suspended: NotRequired[Annotated[bool, about("Whether its instance is suspended.")]]
    causes: NotRequired[Annotated[list[Cause], about("The first ones, incidents first. From engine 1.8.0 on.")]]


class Element(_ElementInstance):
    """An element that an instance has reached."""

    parent_key: Annotated[
        str, about("The key of the scope around it: the instance, or an element such as a subprocess.")
    ]
    state: Annotated[str, about("Whether the token is still there, or how it has left, such as `completed`.")]
    ended_at: Annotated[datetime | None, about("When the token left the element. Null while it is there.")]
    is_blocked: Annotated[bool, about("True while an incident holds it, also one in an instance that it has called.")]


class VariableColumn(TypedDict):
    """A variable of the instance's own scope, or a part of one."""

    name: Annotated[str, about("The variable or path that the request has named as `column`.")]
    value: Annotated[str | None, about("JSON text. Null if there is none, or with `is_cut_off` if it is not known.")]
    is_cut_off: Annotated[bool, about("If true, `value` is incomplete or not known.")]


class Intervention(TypedDict):
    """Something that was done to an instance by a repair, a batch operation or another route of the view."""

    kind: Annotated[str, about("What was done, such as `start`, `retry` or `cancel`.")]
    actor_id: Annotated[str | None, about("The id of the user or API credential, or a cluster credential's client id.")]
    done_at: Annotated[datetime, about("When the engine had accepted it.")]
    element_key: Annotated[str | None, about("The element instance that it concerned. Null for the whole instance.")]
    element_name: Annotated[str | None, about("That element's name. Null for the whole instance.")]
    repair_id: Annotated[int | None, about("The repair of which it was a part. Otherwise null.")]


class Instance(TypedDict):
    """A process instance, with its first tokens."""

    key: Annotated[str, about("Identifies the instance in routes, and for the engine's clients.")]
    process_id: Annotated[str, about("The process's id in its model.")]
    process_name: Annotated[str, about("The process's name, for people.")]
    version: Annotated[int, about("The number of the process's version.")]
    definition_key: Annotated[str, about("The key of the process's version.")]
    state: Annotated[str, about("`active`, `completed`, `canceled`, or `unknown` if the history lacks its end.")]
    started_at: Annotated[datetime, about("When the instance began.")]
    ended_at: Annotated[datetime | None, about("When it completed or was cancelled. Null while it runs.")]
    is_partial: Annotated[bool, about("If true, the history lacks some of the instance's past.")]
    parent_key: Annotated[str | None, about("The instance that has called it. Null at the top level.")]
    root_key: Annotated[str | None, about("The top-level instance above it. Null at the top level.")]
    suspended_at: Annotated[datetime | None, about("Null unless it is suspended now.", since="1.9.0")]
    business_id: NotRequired[Annotated[str | None, about("Only with `variables:read`, from engine 1.7.0 on.")]]
    business_key: NotRequired[_BusinessKey]
    columns: NotRequired[
        Annotated[list[VariableColumn], about("The values that the request has asked for with `column`.")]
    ]
    caller_business_key: NotRequired[_CallerKey]
    incident_count: Annotated[int, about("The open incidents, including those in the instances that it has called.")]
    called_incident_count: NotRequired[_CalledCount]
    tokens: Annotated[
        list[Token], about("Where it stands now. A list has the first three, and a single instance the first 50.")
    ]


class Variable(TypedDict):
    """A variable in one scope. Its value is JSON text."""

    name: Annotated[str, about("The variable's name, as expressions write it.")]
    value: Annotated[
        str, about("JSON text. Beyond 64 KiB it is cut off, unless the request has the variable's `name`.")
    ]
    size: Annotated[int, about("The length of the whole value, in bytes.")]
    is_cut_off: Annotated[bool, about("If true, `value` is only the beginning of the value.")]
    changed_at: Annotated[datetime, about("When the value was last written.")]
    scope_key: Annotated[str, about("The instance or the element instance that holds the variable.")]
    is_local: Annotated[bool, about("False if the variable is in the instance's own scope.")]
    element_id: Annotated[str, about("The id of the element that is its scope.")]
    element_name: Annotated[str, about("The name of the element that is its scope.")]
    is_open: Annotated[bool, about("Whether its scope has yet to end.")]
    type: NotRequired[Annotated[str, about("Camunda 7's type, such as `Long` or `Object:java.util.ArrayList`.")]]


class InstanceElement(TypedDict):
    """The tokens of one instance at an element."""

    open_count: Annotated[int, about("The tokens that are at the element.")]
    completed_count: Annotated[int, about("How often a token has passed it.")]
    incident_count: Annotated[int, about("What is held there by an incident, including those in called instances.")]


class WaitReason(TypedDict):
    """Why an instance, with its caller and all that it has called, does not take its earliest timer or event."""

    cause: Annotated[
        str,
        about("`partition`, `shared_message`, `late_work`, `catching_up`, `suspended`, `stopped` or `memory`."),
    ]
    message: Annotated[str, about("The cause in a sentence, for people.")]
    partition: Annotated[int | None, about("The partition whose answer it needs.")]
    until_at: Annotated[datetime | None, about("When the time for the late work is up.")]


class InstanceDetail(Instance):
    """An instance with its path, and the first pages of its timeline and variables."""

    stalls: Annotated[
        list[Stall], about("The problems that hold its tokens, also in the instances that it has called.")
    ]
    timeline: Annotated[
        Page[Element], about("The first 200 elements that it has reached, in the order in which they began.")
    ]
    elements: Annotated[
        dict[str, InstanceElement], about("The tokens at each element that it has reached, by the element's id.")
    ]
    taken_flows: Annotated[list[str], about("The ids of the sequence flows that it has passed.")]
    step_count: NotRequired[Annotated[int, about("How many elements the whole timeline has.")]]
    former_id: NotRequired[Annotated[str | None, about("The id that an imported instance had in Camunda 7.")]]
    wait_reason: NotRequired[
        Annotated[WaitReason | None, about("Also null while its partition has no leader. From engine 1.10.0 on.")]
    ]
    interventions: NotRequired[
        Annotated[list[Intervention], about("Who has done what to the instance, such as a repair, the oldest first.")]
    ]
    variables: Annotated[Page[Variable] | None, about("Null without `variables:read`.")]
    has_conversations: NotRequired[
        Annotated[bool, about("From engine 1.10.0 on: whether it may have conversations of agents that you may read.")]
    ]


class _AtElement(TypedDict):
    """Where something is in a model."""

    key: Annotated[str, about("Identifies the incident, job, timer or subscription.")]
    business_key: NotRequired[_BusinessKey]
    process_id: Annotated[str, about("The process's id in its model.")]
    process_name: Annotated[str, about("The process's name, for people.")]
    version: Annotated[int, about("The number of the process's version.")]
    element_id: Annotated[str, about("The element's id in its model.")]
    element_name: Annotated[str, about("The element's name, for people.")]


class Incident(_AtElement):
    """An open incident."""

    instance_key: Annotated[str, about("The process instance to which it belongs.")]
    caller_business_key: NotRequired[_CallerKey]
    element_key: Annotated[str, about("The key of the element instance, which is one pass through the element.")]
    reason: Annotated[str, about("The kind of error, for programs.")]
    message: Annotated[str, about("What has failed, for people. It can quote the value of a variable.")]
    raised_at: Annotated[datetime, about("When the engine opened the incident.")]


class Job(_AtElement):
    """An open job."""

    instance_key: Annotated[str, about("The process instance to which it belongs.")]
    is_suspended: NotRequired[Annotated[bool, about("Whether its instance is suspended.")]]
    since_at: Annotated[datetime, about("When the job got its present state.")]
    type: Annotated[str, about("The job type, as the models write it.")]
    state: Annotated[str, about("`ready`, `activated`, `retrying` or `blocked`.")]
    waits_for_limit: NotRequired[
        Annotated[bool, about("True if the job is ready, and its type's limit holds it back.")]
    ]
    retries: Annotated[int, about("How many attempts the job has left.")]
    due_at: Annotated[datetime | None, about("When its lock ends, or when it is tried again. Otherwise null.")]
    worker: Annotated[str | None, about("The worker that took the job last. Null if none has.")]
    attempts: Annotated[int, about("How often workers have taken the job.")]
    failure: Annotated[str | None, about("The message of the job's last failure. Null if there was none.")]


class Timer(_AtElement):
    """A timer. That of a start event has no instance."""

    instance_key: Annotated[str | None, about("The instance that waits. Null for a start event.")]
    is_suspended: NotRequired[Annotated[bool, about("Whether its instance is suspended.")]]
    since_at: Annotated[datetime, about("When the timer was set.")]
    due_at: Annotated[datetime, about("When the timer fires next.")]
    cycle: Annotated[str | None, about("How the timer repeats. Null if it fires once.")]


class Subscription(_AtElement):
    """A wait for a message, signal or condition."""

    instance_key: Annotated[str | None, about("The instance that waits. Null for a start event.")]
    is_suspended: NotRequired[Annotated[bool, about("Whether its instance is suspended.")]]
    since_at: Annotated[datetime, about("When the wait began.")]
    kind: Annotated[str, about("`message`, `signal` or `condition`.")]
    name: Annotated[str, about("What it waits for, such as the message's name.")]
    correlation_key: Annotated[str | None, about("The correlation key that a message must have. Null for other waits.")]


class Message(TypedDict):
    """A published message."""

    key: Annotated[str, about("Identifies the published message.")]
    name: Annotated[str, about("What it was published as.")]
    correlation_key: Annotated[str, about("Selects the instances that may receive it. It may be empty.")]
    state: Annotated[str, about("`buffered`, `received`, or if it has expired `late` or `unmatched`.")]
    published_at: Annotated[datetime, about("When the engine accepted the message.")]
    expires_at: Annotated[datetime | None, about("When its time to live ends. It may be null.")]
    ended_at: Annotated[datetime | None, about("When it was received, or expired. Null while it is buffered.")]


class Worker(TypedDict):
    """A worker that has asked for jobs."""

    name: Annotated[str, about("What the worker calls itself in its requests.")]
    seen_at: Annotated[datetime, about("When it last asked for jobs of this type.")]
    is_connected: Annotated[bool, about("Whether it has asked in the last minute.")]


class JobType(TypedDict):
    """The open jobs of a type, and its workers."""

    type: Annotated[str, about("The job type, as the models write it.")]
    is_camunda7: NotRequired[Annotated[bool, about("True if its open jobs are external tasks of a Camunda 7 model.")]]
    is_at_limit: NotRequired[Annotated[bool, about("True while its job limit holds jobs back.")]]
    ready_count: Annotated[int, about("The jobs that wait for a worker.")]
    suspended_count: Annotated[int, about("Jobs that are ready once their instances are resumed.", since="1.9.0")]
    activated_count: Annotated[int, about("The jobs that workers hold now.")]
    retrying_count: Annotated[int, about("The failed jobs that wait for their next attempt.")]
    blocked_count: Annotated[int, about("The jobs that wait for an incident to be resolved.")]
    oldest_ready_at: Annotated[
        datetime | None, about("Since when the earliest ready job has waited. Null if none is ready.")
    ]
    workers: Annotated[list[Worker], about("Up to 20 workers that have asked for this type, the latest first.")]


class JobTypes(TypedDict):
    """The types that have jobs or workers."""

    items: Annotated[list[JobType], about("Up to 1,000 job types, in the order of their names.")]
