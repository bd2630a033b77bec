"""Plans the migration of a whole process instance, and carries the plan out."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.execution.ad_hoc import plan_migrated_variables
from flowplane_engine.core.flow.command_limits import check_room
from flowplane_engine.core.flow.joins import describe_blocked_join
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.migration.completed import plan_completed
from flowplane_engine.core.migration.jobs import JobMigrator
from flowplane_engine.core.migration.joins import (
    JoinPlan,
    blocks_join_ahead,
    move_tokens,
    notice_joins_ahead,
    plan_joins,
    update_scope_incident,
)
from flowplane_engine.core.migration.mapping import ElementMapping, refuse
from flowplane_engine.core.migration.notices import Notice, NoticeKind, describe_kept
from flowplane_engine.core.migration.subscriptions import plan_subscriptions, replace_subscriptions
from flowplane_engine.core.records.causes import FROM_CLIENT
from flowplane_engine.core.records.events import ElementMigrated
from flowplane_engine.core.tables.camunda7_ids import name_definition
from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from flowplane_engine.core.execution.execution import Action, Execution
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.waits.catching import EventCatcher
    from flowplane_engine.languages.bpmn.graph import Element, Process


class ExactPlan(msgspec.Struct, frozen=True):
    """A valid plan of Camunda 7 (`core.migration.plans`). The keys are those of its versions."""

    source_key: int
    target_key: int
    element_ids: dict[str, str]
    renewed: list[str]
    is_dry_run: bool = False


class Migrator:
    """Migrates process instances."""

    def __init__(self, tokens: Tokens, catcher: EventCatcher, execution: Execution) -> None:
        self._tokens = tokens
        self._catcher = catcher
        self._jobs = JobMigrator(tokens, execution)

    def migrate(
        self, instance: ElementInstance, target: Process, element_ids: Mapping[str, str], renewed: Collection[str]
    ) -> None:
        """Migrate a process instance to another version. Raises `CommandRejected`."""
        mapping = ElementMapping(instance.element.process, target, element_ids, renewed)
        self._carry_out(instance, self._plan(instance, mapping))

    def follow_plan(self, instance: ElementInstance, target: Process, plan: ExactPlan, variables: bytes) -> None:
        """Migrate a process instance as Camunda 7 does, and set variables. Raises `CommandRejected`."""
        source = instance.element.process
        if source.key != plan.source_key:
            raise refuse(f"It runs {name_definition(source)}, which is not the source of the plan.")
        check_room(self._tokens, instance, variables)
        mapping = ElementMapping(source, target, plan.element_ids, plan.renewed, is_exact=True, variables=variables)
        try:
            actions = self._plan(instance, mapping)
        finally:
            self._tokens.contexts.clear()
        for notice in mapping.notices:
            if notice.kind is NoticeKind.COMPENSATION:
                raise refuse(f"Its completed activity {notice.element_id!r} would lose its compensation handler.")
        if not plan.is_dry_run:
            self._carry_out(instance, actions)
            if variables != NO_VARIABLES:
                self._tokens.write(instance.key, variables, FROM_CLIENT)

    def _carry_out(self, instance: ElementInstance, actions: list[Action]) -> None:
        if instance.parent is None:
            self._tokens.release_keys(instance, self._tokens.state.now)
        for action in actions:
            action()

    def check(
        self, instance: ElementInstance, target: Process, element_ids: Mapping[str, str], renewed: Collection[str]
    ) -> list[Notice]:
        """Refuse as `migrate` would, or return the migration's notices."""
        mapping = ElementMapping(instance.element.process, target, element_ids, renewed)
        try:
            self._plan(instance, mapping)
        finally:
            # Otherwise the contexts of all checked instances would stay until the next command.
            self._tokens.contexts.clear()
        for scope in _list_moving(instance):
            if scope.child_count and scope.element.call is None:
                notice_joins_ahead(mapping, scope)
            elif scope.child_count and not scope.is_compensating:
                _notice_called_process(mapping, scope.element)
        return sorted(mapping.notices)

    def _plan(self, process_instance: ElementInstance, mapping: ElementMapping) -> list[Action]:
        tokens = self._tokens
        self._check_process(process_instance, mapping)
        targets = {instance: mapping.require(instance.element) for instance in _list_moving(process_instance)}
        joins: list[JoinPlan] = []
        for scope in targets:
            if scope.child_count:
                joins += plan_joins(mapping, scope)
        replaced = set()
        for plan in joins:
            if plan.is_replaced:
                replaced.update(plan.instances)
        actions: list[Action] = []
        for instance, target in targets.items():
            if instance not in replaced:
                actions += self._plan_element(mapping, instance, target)
        actions += (partial(move_tokens, tokens, plan) for plan in joins)
        for scope in targets:
            if not scope.child_count:
                continue
            is_blocked = blocks_join_ahead(mapping, scope)
            if is_blocked or describe_blocked_join(scope):
                actions.append(partial(update_scope_incident, tokens, scope, is_newly_blocked=is_blocked))
        for key, variables in plan_migrated_variables(targets.items()):
            actions.append(partial(tokens.write, key, variables, FROM_CLIENT))
        return actions

    def _check_process(self, instance: ElementInstance, mapping: ElementMapping) -> None:
        process_id = mapping.target.id
        holder = self._tokens.state.find_holder(process_id, instance.correlation_key)
        if holder not in (None, instance.key):
            raise refuse(
                f"A message with the same correlation key has started the instance {holder} of {process_id!r}, "
                "and only one such instance can run at a time."
            )
        if instance.locks_business_id:
            holder = self._tokens.state.find_id_holder(process_id, instance.business_id)
            if holder not in (None, instance.key):
                raise refuse(
                    f"The instance {holder} of {process_id!r} has the same business id. Both have started while the "
                    "cluster kept business ids unique, so only one of them can run in that process."
                )
        for element_id in instance.ends_after:
            if mapping.ids.get(element_id, element_id) != element_id:
                raise refuse(f"A runtime instruction ends the instance after {element_id!r}, which must keep its id.")

    def _plan_element(self, mapping: ElementMapping, instance: ElementInstance, target: Element) -> list[Action]:
        tokens = self._tokens
        try:
            subscriptions = plan_subscriptions(tokens, self._catcher, mapping, instance, target)
            jobs = list(self._jobs.plan(mapping, instance, target))
        except (EvaluationError, CannotContinue) as error:
            problem = f"An event, job or form of {target.label} cannot be evaluated in the target version"
            raise refuse(f"{problem}: {str(error).removesuffix('.')}.") from None
        events = [ElementMigrated(instance.key, mapping.target.key, target.index), *plan_completed(mapping, instance)]
        return [
            *(partial(tokens.emit, event) for event in events),
            partial(replace_subscriptions, tokens, self._catcher, instance, subscriptions),
            *jobs,
        ]


def _list_moving(process_instance: ElementInstance) -> list[ElementInstance]:
    """Return the active element instances from the outside in. A called process keeps its own version."""
    return [instance for instance in process_instance.walk() if instance.process_instance is process_instance]


def _notice_called_process(mapping: ElementMapping, element: Element) -> None:
    old = element.call
    new = mapping.require(element).call
    if old is not None and new is not None and old.process_id.text != new.process_id.text:
        message = describe_kept(
            element.label, f"its call of {old.process_id.text!r}", f"a call of {new.process_id.text!r}"
        )
        mapping.notices.add(Notice(NoticeKind.CALLED_PROCESS, element.id, message))
