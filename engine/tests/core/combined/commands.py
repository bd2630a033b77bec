"""Commands that both the engine and the reference interpreter can carry out.

They name tokens by their addresses and elements by their original ids, so they also work on a later version.
"""

import json
from dataclasses import dataclass, field
from typing import Any, Protocol

from flowplane_engine.core.commands.modification import Activation, Modification, Move
from flowplane_engine.core.tables.instances import ElementInstance, Incident
from tests.core.combined.models import START_VARIABLES
from tests.core.combined.observations import Observation, address_instances, address_tokens, find_job, observe_engine
from tests.core.combined.versions import original_id
from tests.core.scenario import NOON, Scenario
from tests.core.versions import deploy
from tests.reference import modification
from tests.reference.expressions import Variables
from tests.reference.interpreter import Interpreter
from tests.reference.migration import Migration
from tests.reference.model import Element, Model
from tests.reference.tokens import propagate


class EngineRun(Scenario):
    """One process instance on an engine of its own."""

    def __init__(self, models: list[Model]) -> None:
        super().__init__(*(model.xml for model in models), checks_each_command=False)
        self.key = self.start(START_VARIABLES)

    def find(self, address: str) -> ElementInstance:
        return address_instances(self, self.key)[address]

    def observe(self) -> Observation:
        return observe_engine(self, self.key)

    def list_keys(self) -> list[int]:
        """Return the keys with which clients send their commands."""
        return sorted([*self.engine.state.instances, *(wait.key for wait in self.all_jobs() + self.incidents())])

    def advance_to(self, now_ms: int) -> None:
        self.engine.state.now = NOON + now_ms
        self.wait(0)


class Command(Protocol):
    def apply_to_reference(self, interpreter: Interpreter) -> None: ...

    def apply_to_engine(self, run: EngineRun) -> None: ...


@dataclass
class CompleteJob:
    address: str
    variables: Variables

    def apply_to_reference(self, interpreter: Interpreter) -> None:
        interpreter.complete_job(address_tokens(interpreter)[self.address], self.variables)

    def apply_to_engine(self, run: EngineRun) -> None:
        run.do(run.engine.complete_job, find_job(run.find(self.address)).key, _encode(self.variables))


@dataclass
class ThrowError:
    address: str
    code: str
    variables: Variables

    def apply_to_reference(self, interpreter: Interpreter) -> None:
        interpreter.throw_error(address_tokens(interpreter)[self.address], self.code, self.variables)

    def apply_to_engine(self, run: EngineRun) -> None:
        run.do(run.engine.throw_error, find_job(run.find(self.address)).key, self.code, "", _encode(self.variables))


@dataclass
class ResolveIncident:
    address: str

    def apply_to_reference(self, interpreter: Interpreter) -> None:
        address_tokens(interpreter)[self.address].has_incident = False

    def apply_to_engine(self, run: EngineRun) -> None:
        (incident,) = [wait for wait in run.find(self.address).waits if isinstance(wait, Incident)]
        run.do(run.engine.resolve_incident, incident.key)


@dataclass
class Trigger:
    """Publishes a message, broadcasts a signal, or waits for a timer. Exactly one subscription must match."""

    trigger: tuple[Any, ...]
    variables: Variables

    def apply_to_reference(self, interpreter: Interpreter) -> None:
        if self.trigger[0] == "timer":
            interpreter.now_ms = self.trigger[1]
        subscriptions = [(token, it) for token in interpreter.list_tokens() for it in token.subscriptions]
        ((token, subscription),) = [(token, it) for token, it in subscriptions if it.trigger == self.trigger]
        interpreter.deliver(token, subscription, self.variables)

    def apply_to_engine(self, run: EngineRun) -> None:
        match self.trigger:
            case "message", name, correlation_key:
                run.publish(name, correlation_key, self.variables)
            case "signal", name:
                run.signal(name, self.variables)
            case "timer", due_ms:
                run.advance_to(due_ms)


@dataclass
class SetVariables:
    address: str
    variables: Variables
    is_local: bool

    def apply_to_reference(self, interpreter: Interpreter) -> None:
        token = address_tokens(interpreter)[self.address]
        if self.is_local:
            token.variables |= self.variables
        else:
            propagate(self.variables, token.list_scopes(), source="client")

    def apply_to_engine(self, run: EngineRun) -> None:
        run.do(run.engine.set_variables, run.find(self.address).key, _encode(self.variables), is_local=self.is_local)


@dataclass
class Restart:
    def apply_to_reference(self, interpreter: Interpreter) -> None:
        """A restart from a snapshot changes nothing."""

    def apply_to_engine(self, run: EngineRun) -> None:
        run.restore_from_snapshot()


@dataclass
class Modify:
    """Activates an element, terminates a token, or does both. With `is_move`, both are one move instruction."""

    address: str
    activated: Element | None = None
    variables: dict[str, Variables] = field(default_factory=dict)
    ancestor: str | None = None
    terminated: str | None = None
    is_move: bool = False

    def apply_to_reference(self, interpreter: Interpreter) -> None:
        tokens = address_tokens(interpreter)
        terminated = tokens.get(self.terminated)
        if self.activated:
            scope = tokens[self.ancestor or self.address]
            if self.is_move:
                scope = modification.find_common_scope(terminated, self.activated)
            if not self.ancestor:
                scope = modification.find_active_scope(scope, self.activated, terminated)
            modification.activate(interpreter, self.activated, self.variables, scope)
        if terminated:
            modification.terminate(terminated)

    def apply_to_engine(self, run: EngineRun) -> None:
        instance = run.find(self.address)
        terminations = [run.find(self.terminated).key] if self.terminated else []
        activations = [self._make_activation(run, instance)] if self.activated else []
        if self.is_move:
            change = Modification(moves=[Move(*terminations, *activations)])
        else:
            change = Modification(activations, terminations)
        run.do(run.engine.modify_instance, instance.key, change)

    def _make_activation(self, run: EngineRun, instance: ElementInstance) -> Activation:
        current_ids = {original_id(it): it for it in ["", *instance.element.process.by_id]}
        variables = [(current_ids[original_id(scope_id)], _encode(it)) for scope_id, it in self.variables.items()]
        ancestor_key = run.find(self.ancestor).key if self.ancestor else 0
        return Activation(current_ids[original_id(self.activated.id)], variables, ancestor_key)


@dataclass
class Migrate:
    """Deploys a version and migrates to it. With `keeps_past`, it behaves like its source wherever a token has been."""

    address: str
    target: Model = field(repr=False)
    edits: list[tuple[str, str]]
    mappings: dict[str, str]
    keeps_past: bool = False

    def apply_to_reference(self, interpreter: Interpreter) -> None:
        interpreter.models[self.target.process.id] = self.target
        Migration(interpreter, self.target, self.mappings).apply(address_tokens(interpreter)[self.address])

    def apply_to_engine(self, run: EngineRun) -> None:
        (version,) = deploy(run, self.target.xml)
        run.do(run.engine.migrate_instance, run.find(self.address).key, version.key, self.mappings)


@dataclass
class MigrateToEqualModel:
    address: str
    model: Model = field(repr=False)
    maps_all: bool

    def apply_to_reference(self, interpreter: Interpreter) -> None:
        """The interpreter's instance is not migrated, so all later steps show whether the engine's has changed."""
        interpreter.models[self.model.process.id] = self.model

    def apply_to_engine(self, run: EngineRun) -> None:
        (version,) = deploy(run, self.model.xml + b"<!-- copy %d -->" % len(run.log))
        ids = [it for it in (*self.model.elements, *self.model.flows) if it != self.model.process.id]
        mappings = {it: it for it in ids} if self.maps_all else {}
        keys = run.list_keys()
        run.do(run.engine.migrate_instance, run.find(self.address).key, version.key, mappings)
        assert run.list_keys() == keys, "A migration to an equal model has replaced tokens, jobs or incidents."


def _encode(variables: Variables) -> bytes:
    return json.dumps(variables).encode()
