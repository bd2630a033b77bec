"""Chooses random commands. It looks only at the reference interpreter, so a seed means the same for every engine."""

from itertools import count
from random import Random

from tests.core.combined import commands
from tests.core.combined.commands import Command
from tests.core.combined.models import CODES, NAMES, SWITCHES
from tests.core.combined.observations import address_tokens, is_ending_item
from tests.core.combined.versions import NextVersion
from tests.reference.expressions import Variables
from tests.reference.interpreter import USER_TASK, Interpreter
from tests.reference.model import Element, Model
from tests.reference.tokens import Token

MAX_MIGRATIONS = 2


class Disturbances:
    """Each of the methods that `choose` weighs returns None if no token suits its command."""

    def __init__(self, random: Random, interpreter: Interpreter) -> None:
        self.random = random
        self.interpreter = interpreter
        self.versions = list(interpreter.models.values())
        self._values = count(100)
        self._tokens: dict[str, Token] = {}
        self._modification_weight = random.choice([0, 1, 3])
        self._migration_count = 0
        self._has_changed_model = False

    def choose(self) -> Command | None:
        """Return the next command, or None if neither a job nor an event can move the instance on."""
        self._tokens = address_tokens(self.interpreter)
        if not (self._work() or self._trigger()):
            return None
        has_past = any(token.arrivals or token.completed or token.to_compensate for token in self._tokens.values())
        weights = {
            self._work: 12,
            self._trigger: 4,
            self._set_variables: 0.7,
            commands.Restart: 0.1,
            self._modify: self._modification_weight,
            self._migrate: 1.5 if has_past else 0.5,
        }
        while True:
            (make_command,) = self.random.choices(list(weights), list(weights.values()))
            if command := make_command():
                return command

    def _draw_variables(self) -> Variables:
        """Each value is new, so it shows which command a variable came from."""
        variables: Variables = {name: next(self._values) for name in NAMES if self.random.random() < 0.5}
        if self.random.random() < 0.2:
            variables[self.random.choice(SWITCHES)] = self.random.random() < 0.5
        return variables

    def _work(self) -> Command | None:
        addresses = [address for address, token in self._tokens.items() if token.job_type]
        if not addresses:
            return None
        address = self.random.choice(addresses)
        token = self._tokens[address]
        if token.has_incident:
            return commands.ResolveIncident(address)
        if not token.listener_event and token.job_type != USER_TASK and self.random.random() < 0.12:
            return commands.ThrowError(address, self.random.choice(CODES), self._draw_variables())
        return commands.CompleteJob(address, {} if token.listener_event == "creating" else self._draw_variables())

    def _trigger(self) -> Command | None:
        triggers = [it.trigger for token in self._tokens.values() for it in token.subscriptions if not it.has_expired]
        next_timer = min((it for it in triggers if it[0] == "timer"), default=None)
        # The documentation leaves open which of two equal subscriptions is served first.
        unique = [it for it in triggers if triggers.count(it) == 1 and (it[0] != "timer" or it == next_timer)]
        if not unique:
            return None
        trigger = self.random.choice(unique)
        return commands.Trigger(trigger, {} if trigger == next_timer else self._draw_variables())

    def _set_variables(self) -> Command | None:
        address, token = self.random.choice(list(self._tokens.items()))
        if is_ending_item(token) or (token.listener_event and token.element.kind == "userTask"):
            return None
        variables = self._draw_variables()
        if token.is_body and "results" in token.variables:
            variables["results"] = [next(self._values) for _ in token.variables["results"]]
        return commands.SetVariables(address, variables, is_local=self.random.random() < 0.5)

    def _choose_instance(self) -> tuple[str, Token, Model]:
        address, instance = self.random.choice([it for it in self._tokens.items() if it[1].is_process])
        return address, instance, next(model for model in self.versions if model.process is instance.element)

    def _modify(self) -> Command | None:
        address, instance, model = self._choose_instance()
        own_tokens = set(instance.walk(into_calls=False))
        tokens = {key: it for key, it in self._tokens.items() if it in own_tokens and not _is_in_handler(it.element)}
        command = commands.Modify(address)
        kind = self.random.choice(["activate", "activate in ancestor", "terminate", "replace", "move", "move"])
        if not kind.startswith("activate"):
            command.terminated = self.random.choice(list(tokens))
            command.is_move = kind == "move"
            if command.terminated == address:
                return None
        if kind != "terminate":
            command.activated = self.random.choice([it for it in model.elements.values() if _can_activate(it)])
            scopes = command.activated.list_scopes()
            scope_ids = ["", *(scope.id for scope in scopes[1:])]
            command.variables = {it: self._draw_variables() for it in scope_ids if self.random.random() < 0.6}
            if kind == "activate in ancestor":
                ancestors = [key for key, it in tokens.items() if it.element in scopes and not it.is_body]
                command.ancestor = self.random.choice(ancestors)
        return command

    def _migrate(self) -> Command | None:
        if self._migration_count == MAX_MIGRATIONS:
            return None
        self._migration_count += 1
        address, instance, model = self._choose_instance()
        if self.random.random() < 0.25:
            return commands.MigrateToEqualModel(address, model, maps_all=self.random.random() < 0.5)
        keeps_past = instance.parent is None and not self._has_changed_model and self.random.random() < 0.4
        self._has_changed_model = True
        # No token could reach a new branch of a parallel join that is already waiting.
        joins = {flow.target for token in self._tokens.values() for flow in token.arrivals}
        protected = {join for join in joins if join.kind == "parallelGateway"}
        if keeps_past:
            protected |= self.interpreter.visited
        version = NextVersion(self.random, model, len(self.versions), protected)
        self.versions.append(version.draw())
        return commands.Migrate(address, self.versions[-1], version.edits, version.mappings, keeps_past)


def _is_in_handler(element: Element) -> bool:
    """The documentation does not say what a modification does to a compensation handler."""
    return any("isForCompensation" in it.settings for it in (element, *element.list_scopes()))


def _can_activate(element: Element) -> bool:
    if element.kind in ("process", "startEvent", "boundaryEvent") or _is_in_handler(element):
        return False
    return not any(flow.source.kind == "eventBasedGateway" for flow in element.incoming)
