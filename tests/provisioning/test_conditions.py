from __future__ import annotations

from dataclasses import replace

import pytest

from provisioning.conditions import TEXTS, code_of, derive, from_json, to_json, with_transitions
from provisioning.domain.enums import Condition, ConditionStatus, ConditionType
from provisioning.domain.spec import DesiredCluster, Lifecycle, ObservedCluster
from provisioning.planner import next_action
from tests.provisioning.snapshots import HEALTHY, STOPPED, desired

ONLY_IF_FALSE = {
    ConditionType.NODES_HEALTHY,
    ConditionType.DISKS_SIZED,
    ConditionType.MANAGEABLE,
    ConditionType.REVOCATIONS_DELIVERED,
    ConditionType.HISTORY_KEPT,
    ConditionType.CLIENTS_ADMITTED,
}


def conditions_by_type(
    target: DesiredCluster, observed: ObservedCluster | None, *, stalled: str = ""
) -> dict[ConditionType, Condition]:
    action = next_action(target, observed) if observed else None
    derived = derive(target, observed, action, deletion_requested=False, stalled_reason=stalled, message="why")
    assert {condition.type for condition in derived} == set(ConditionType) - ONLY_IF_FALSE
    return {condition.type: condition for condition in derived}


def test_a_healthy_engine_is_available_and_up_to_date() -> None:
    conditions = conditions_by_type(desired(), HEALTHY)
    assert conditions[ConditionType.AVAILABLE].status is ConditionStatus.TRUE
    assert conditions[ConditionType.UP_TO_DATE].status is ConditionStatus.TRUE
    assert conditions[ConditionType.STALLED].status is ConditionStatus.FALSE


@pytest.mark.parametrize("is_available", [False, True])
def test_the_condition_that_repeats_a_refusal_has_its_code(is_available: bool) -> None:
    observed = replace(STOPPED, available=is_available)
    action = next_action(desired(), observed)
    derived = derive(desired(), observed, action, deletion_requested=False, held_reason="held", message="why")
    assert [code_of(condition) for condition in derived if "why" in condition.message] == ["held"]


def test_a_shortage_keeps_its_reason_during_maintenance_and_names_a_failing_archive() -> None:
    observed = replace(HEALTHY, shortage="The disk is nearly full.", archive_failure="The store is down.")
    target = replace(desired(), archives_log=True)
    derived = derive(target, observed, None, deletion_requested=False, held_reason="held", message="why")
    [available] = (condition for condition in derived if condition.type is ConditionType.AVAILABLE)
    assert (available.status, available.reason) == (ConditionStatus.FALSE, "NewWorkRejected")
    assert available.message == "The disk is nearly full. The log is not being archived. The store is down."


def test_a_single_nodes_shortage_names_a_failing_archive() -> None:
    short = replace(HEALTHY.nodes[0], healthy=False, has_fault=True, has_caught_up=True)
    observed = replace(HEALTHY, available=False, nodes=(short,), archive_failure="The store is down.")
    target = replace(desired(), archives_log=True)
    derived = derive(target, observed, None, deletion_requested=False, message="The disk is nearly full.")
    [available] = (condition for condition in derived if condition.type is ConditionType.AVAILABLE)
    assert available.message == "The disk is nearly full. The log is not being archived. The store is down."


def test_a_pending_change_does_not_hide_the_regions_earlier_settings() -> None:
    conditions = conditions_by_type(desired(audience="a/2"), replace(HEALTHY, has_outdated_settings=True))
    assert conditions[ConditionType.APPLIED].status is ConditionStatus.FALSE
    assert conditions[ConditionType.APPLIED].reason == "RegionSettingsChanged"


def test_an_engine_about_to_be_replaced_serves_and_is_not_up_to_date() -> None:
    conditions = conditions_by_type(desired(audience="a/2"), HEALTHY)
    assert conditions[ConditionType.AVAILABLE].status is ConditionStatus.TRUE
    assert conditions[ConditionType.APPLIED].reason == "DigestDiffers"
    assert conditions[ConditionType.UP_TO_DATE].status is ConditionStatus.FALSE
    assert conditions[ConditionType.UP_TO_DATE].reason == "StopEngine"


def test_a_drifted_cluster_serves_and_names_the_object_to_repair() -> None:
    conditions = conditions_by_type(desired(), replace(HEALTHY, drift="Service gateway is missing"))
    up_to_date = conditions[ConditionType.UP_TO_DATE]
    assert conditions[ConditionType.AVAILABLE].status is ConditionStatus.TRUE
    assert (up_to_date.status, up_to_date.reason) == (ConditionStatus.FALSE, "RepairDrift")
    assert up_to_date.message == "Repair changed objects: Service gateway is missing"


def test_an_unobserved_cluster_is_unknown_rather_than_absent() -> None:
    conditions = conditions_by_type(desired(), None)
    assert conditions[ConditionType.AVAILABLE].status is ConditionStatus.UNKNOWN
    assert conditions[ConditionType.APPLIED].status is ConditionStatus.UNKNOWN
    assert conditions[ConditionType.UP_TO_DATE].status is ConditionStatus.FALSE


def test_a_suspended_cluster_is_up_to_date_and_not_available() -> None:
    conditions = conditions_by_type(desired(Lifecycle.SUSPENDED), STOPPED)
    assert conditions[ConditionType.AVAILABLE].reason == "Suspended"
    assert conditions[ConditionType.UP_TO_DATE].status is ConditionStatus.TRUE


def test_a_stall_carries_its_reason_and_message() -> None:
    stalled = conditions_by_type(desired(), STOPPED, stalled="release_unavailable")[ConditionType.STALLED]
    assert (stalled.status, stalled.reason, stalled.message) == (ConditionStatus.TRUE, "ReleaseUnavailable", "why")


@pytest.mark.parametrize("code", ["release_unavailable", "data_damaged", "internal"])
def test_a_reason_can_be_read_back_as_the_code_it_came_from(code: str) -> None:
    assert code_of(conditions_by_type(desired(), STOPPED, stalled=code)[ConditionType.STALLED]) == code


def test_a_transition_time_moves_only_when_the_status_does() -> None:
    first = with_transitions(tuple(conditions_by_type(desired(), STOPPED).values()), (), now="t1")
    again = with_transitions(tuple(conditions_by_type(desired(), STOPPED).values()), first, now="t2")
    assert {condition.last_transition_at for condition in again} == {"t1"}
    healthy = with_transitions(tuple(conditions_by_type(desired(), HEALTHY).values()), again, now="t3")
    moved = {condition.type for condition in healthy if condition.last_transition_at == "t3"}
    assert moved == {ConditionType.AVAILABLE, ConditionType.UP_TO_DATE}


def test_conditions_survive_a_json_round_trip() -> None:
    conditions = tuple(
        replace(condition, last_transition_at="t") for condition in conditions_by_type(desired(), HEALTHY).values()
    )
    assert from_json(to_json(conditions)) == conditions


def test_every_condition_has_a_text_and_is_normal_on_a_healthy_cluster():
    derived = conditions_by_type(desired(), HEALTHY)
    assert set(TEXTS) == set(ConditionType)
    assert all(TEXTS[kind].is_normal(derived[kind].status) for kind in derived)
