"""Tells which features a seed reaches while it runs. A feature that only stands in its model does not count."""

from collections.abc import Iterator

from tests.core.combined import commands
from tests.core.combined.comparison import ReferenceRun
from tests.core.combined.traces import Step
from tests.reference.tokens import Token


def check_features(seed: int) -> Iterator[tuple[str, object]]:
    """Yield the name of each feature, and whether it is present, for each step and token."""
    reference = ReferenceRun(seed)
    for step in reference.play():
        tokens = reference.interpreter.list_tokens()
        yield from _check_step(step, tokens)
        for token in tokens:
            yield from _check_token(token)
    yield "completed instance", reference.interpreter.result


def _check_token(token: Token) -> Iterator[tuple[str, object]]:
    element = token.element
    outer = token.list_scopes()[1:]
    yield "nested subprocesses", len(element.list_scopes()) > 2
    yield "hidden variable", element.inputs and any(token.variables.keys() & it.variables.keys() for it in outer)
    yield "output mapping before a listener", element.outputs and token.listener_event == "end"
    yield "parallel items", token.is_body and len(token.children) > 1
    yield "sequential item", element.settings.get("isSequential") == "true" and token.variables.get("loopCounter") == 2
    yield "partial output collection", token.is_body and any(token.variables.get("results", []))
    yield "call in an item", token.is_process and token.parent and token.parent.is_item
    yield "incident", token.has_incident
    yield "handler of an activity with variables", token.compensated and token.compensated.variables
    yield "handler in a completed subprocess", token.compensated and token.compensated.parent.has_ended
    for event in ("start", "end", "beforeAll", "creating"):
        yield f"{event} listener", token.listener_event == event
    for kind in ("parallelGateway", "inclusiveGateway"):
        yield f"token at {kind}", any(flow.target.kind == kind for flow in token.arrivals)
    boundary_events = [flow.source for flow in element.incoming if flow.source.kind == "boundaryEvent"]
    yield "interrupting boundary event", any(event.is_interrupting for event in boundary_events)
    yield "non-interrupting boundary event", any(not event.is_interrupting for event in boundary_events)
    yield "interrupting event subprocess", token.is_interrupted
    yield "non-interrupting event subprocess", element.kind == "eventSubProcess" and not token.parent.is_interrupted


def _check_step(step: Step, tokens: list[Token]) -> Iterator[tuple[str, object]]:
    command = step.command
    for kind in ("message", "signal", "timer"):
        yield kind, isinstance(command, commands.Trigger) and command.trigger[0] == kind
    for command_type in (commands.SetVariables, commands.Restart, commands.MigrateToEqualModel):
        yield command_type.__name__, isinstance(command, command_type)
    yield "caught error", isinstance(command, commands.ThrowError) and not any(it.has_incident for it in tokens)
    yield "refused command", step.refusal
    is_modified = isinstance(command, commands.Modify) and not step.refusal
    yield "move", is_modified and command.is_move
    yield "termination", is_modified and not command.activated
    yield "activation with variables for a subprocess", is_modified and any(command.variables)
    is_migrated = isinstance(command, commands.Migrate) and not step.refusal
    yield "migration without mappings", is_migrated and not command.mappings
    yield "migration of a join", is_migrated and command.mappings and any(it.arrivals for it in tokens)
    yield "migration of a completed activity", is_migrated and any(it.completed for it in tokens)
    yield "instance that began on the new version", is_migrated and command.keeps_past
