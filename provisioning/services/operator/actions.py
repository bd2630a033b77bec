"""The table of operators' actions. The operator site and the operator API each derive their routes from it."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from django.db import transaction

from billing.selectors.service import find_rules, is_approved
from common.errors import Conflict, NotFound
from provisioning import selectors as read
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Region
from provisioning.selectors.clusters import is_within
from provisioning.selectors.moves import list_targets, target_refusal
from provisioning.services.cluster import clusters
from provisioning.services.moves.requests import move_cluster, recover_cluster
from provisioning.services.operator import (
    closures,
    customers,
    data_loss,
    draining,
    lost_regions,
    region_access,
    revocations,
    suspensions,
)
from provisioning.services.operator.run import ActionRun, within
from provisioning.services.operator.sanctions import holds
from provisioning.services.self_tests import runs as self_tests
from tenants import audit, mail
from tenants import services as tenancy
from tenants.actor import Actor
from tenants.models import AuditEvent, ClosureState, Credential, MailKind, Membership, Organization, OutgoingMail, User
from tenants.naming import clean_reason
from tenants.roles import OperatorRole, Role
from tenants.services.closures import find_closure


@dataclass(frozen=True, slots=True)
class ActionArgument:
    """What an action needs besides its reason. The site offers the choices, and the service checks the value.

    Attributes:
        description: what the operator API's document says of the field.
    """

    name: str
    label: str
    description: str
    choices: Callable[[Actor, Any], Sequence[str]]
    is_list: bool = False


# The ids of further organizations that an action concerns. They are optional and typed, and no organization's audit
# trail names the others.
TOGETHER_WITH = ActionArgument(
    "together_with",
    "Together with",
    "The ids of further organizations that the action concerns.",
    lambda _actor, _row: (),
    is_list=True,
)


@dataclass(frozen=True, slots=True)
class OperatorAction:
    """One thing that operators can do.

    Attributes:
        sentence: what the operator did, for the audit trail and the mail. The target's name can follow it.
        roles: any one of them allows it.
        is_relevant: whether the target's page gets a button.
        released_action: its name in audit events, if an earlier release has fixed that.
        is_destructive: it stops a customer's work or cannot be undone, so pages set it apart.
    """

    model: type[Cluster | Region | Organization | Credential | User]
    name: str
    apply: Callable[..., None]
    title: str
    sentence: str
    description: str
    is_relevant: Callable[[Any], object]
    roles: tuple[OperatorRole, ...] = (OperatorRole.SUPPORT, OperatorRole.FLEET)
    arguments: tuple[ActionArgument, ...] = ()
    released_action: str = ""
    is_destructive: bool = False

    @property
    def target(self) -> str:
        """The kind of its target, such as `cluster`."""
        return self.model.__name__.lower()

    @property
    def id_converter(self) -> str:
        """The path converter for its target's id."""
        return "slug" if self.model is Region else "uuid"

    @property
    def key(self) -> str:
        """Its unique name, such as `cluster_lift_suspension`."""
        return f"{self.target}_{self.name.replace('-', '_')}"

    @property
    def audit_action(self) -> str:
        """Its name in audit events."""
        return self.released_action or f"operator.{self.target}.{self.name.replace('-', '_')}_requested"


def _request_self_test(run: ActionRun, region: Region) -> None:
    self_tests.request(region)
    run.notes.append("The results appear on the region’s page.")


def _restart(run: ActionRun, row: Cluster) -> None:
    if row.size.replication_factor > 1 and not read.last_observed(row).available:
        run.notes.append(
            "This waits until all partitions are served. To stop all nodes, "
            "suspend the cluster and then lift the suspension."
        )
    run.change(clusters.restart_cluster, row)


def _resize(run: ActionRun, row: Cluster, size: str) -> None:
    if size == row.size_id:
        raise Conflict("The cluster already has this size.", field="plan_type")
    run.change(clusters.resize_cluster, row, size=size)


def _upgrade(run: ActionRun, row: Cluster, release: str) -> None:
    if release == row.release_id:
        raise Conflict("The cluster already has this release.", field="release")
    run.change(clusters.upgrade_cluster, row, release=release)


def _has_undoable_closure(row: Organization | User) -> bool:
    closure = find_closure(row) if row.closes_at else None
    return closure is not None and closure.state == ClosureState.SCHEDULED


def _is_running(row: Cluster) -> bool:
    return row.lifecycle == Lifecycle.RUNNING


_TARGET = ActionArgument(
    "region",
    "Region",
    "The `id` of the region in which the cluster is to run.",
    lambda _actor, row: [it.pk for it in list_targets() if not target_refusal(row, it)],
)
_NEW_TOKENS = (
    "Each engine concerned rejects all earlier tokens and sender keys, after a restart if it is older than 1.9.0. "
    "Senders of events need new keys from a member. "
    "From engine release 1.8.0 on, earlier links to documents stop working too."
)

_CUSTOMER_CARE = (OperatorRole.SUPPORT, OperatorRole.BILLING)


def _list_case_actions(model: type[Organization | Cluster]) -> tuple[OperatorAction, ...]:
    noun = model.__name__.lower()
    return (
        OperatorAction(
            model,
            "hold-case",
            holds.hold,
            title="Hold case",
            sentence=f"held the case about the {noun}",
            description="No further notice, suspension or deletion follows. A suspension stays as it is.",
            is_relevant=lambda row: holds.query_case(row).filter(hold_reason="").exclude(due_at=None).exists(),
            roles=_CUSTOMER_CARE,
        ),
        OperatorAction(
            model,
            "release-case",
            holds.release,
            title="Release case",
            sentence=f"released the case about the {noun}",
            description="The last notice is sent again, and its time begins anew.",
            is_relevant=lambda row: holds.query_case(row).exclude(hold_reason="").exists(),
            roles=_CUSTOMER_CARE,
        ),
    )


ACTIONS = (
    OperatorAction(
        Organization,
        "suspend",
        suspensions.suspend_organization,
        title="Suspend organization",
        is_destructive=True,
        sentence="suspended the organization",
        description="Its clusters stop and keep their data, and its credentials stop working. Members can still read "
        "and pay. Its owner and admins cannot create another organization.",
        is_relevant=lambda row: not row.suspension_reason or row.is_suspended_for_debt,
    ),
    OperatorAction(
        Organization,
        "lift-suspension",
        holds.lift_organization,
        title="Lift suspension",
        sentence="lifted the suspension of the organization",
        description="Its credentials work again, and the clusters that were running resume.",
        is_relevant=lambda row: row.suspension_reason,
    ),
    OperatorAction(
        Organization,
        "revoke-credentials",
        revocations.revoke_of_organization,
        title="Revoke all credentials",
        is_destructive=True,
        sentence="revoked all credentials of the organization",
        description=f"Its API credentials and those of its clusters are revoked permanently. {_NEW_TOKENS}",
        is_relevant=lambda _row: True,
    ),
    OperatorAction(
        Organization,
        "close",
        closures.close_organization,
        title="Close organization",
        is_destructive=True,
        sentence="asked to close the organization",
        description="Its clusters stop. After an undo window they are deleted with their backups, even if protected.",
        is_relevant=lambda row: not row.closes_at,
        roles=(OperatorRole.SUPPORT,),
    ),
    OperatorAction(
        Organization,
        "undo-closure",
        holds.reopen_organization,
        title="Undo closure",
        sentence="undid the closure of the organization",
        description="Its credentials work again, and the clusters that were running resume.",
        is_relevant=_has_undoable_closure,
        roles=(OperatorRole.SUPPORT,),
    ),
    OperatorAction(
        Organization,
        "reserve-region",
        region_access.reserve,
        title="Reserve a region",
        sentence="reserved a region for the organization",
        description="Only the organizations for which a region is reserved see and use it.",
        is_relevant=lambda row: not row.closes_at,
        roles=(OperatorRole.FLEET,),
        arguments=(
            ActionArgument(
                "region",
                "Region",
                "The `id` of the region to reserve.",
                lambda _actor, row: region_access.list_reservable(row),
            ),
            TOGETHER_WITH,
        ),
    ),
    OperatorAction(
        Organization,
        "end-reservation",
        region_access.end_reservation,
        title="End a reservation",
        sentence="ended the reservation of a region for the organization",
        description="The region stays reserved for its other organizations. If it has none, it is closed.",
        is_relevant=region_access.list_reserved,
        roles=(OperatorRole.FLEET,),
        arguments=(
            ActionArgument(
                "region",
                "Region",
                "The `id` of the region whose reservation ends.",
                lambda _actor, row: region_access.list_reserved(row),
            ),
            TOGETHER_WITH,
        ),
    ),
    OperatorAction(
        Organization,
        "confine",
        region_access.confine,
        title="Confine to regions",
        sentence="set the regions of the organization",
        description="Its clusters run only in these regions, even after a drain or a recovery. It sees no others.",
        is_relevant=lambda row: not row.closes_at,
        roles=(OperatorRole.FLEET,),
        arguments=(
            ActionArgument(
                "regions",
                "Regions",
                "The `id` of each region in which its clusters may run.",
                lambda _actor, row: region_access.list_confinable(row),
                is_list=True,
            ),
        ),
    ),
    OperatorAction(
        Organization,
        "lift-confinement",
        region_access.lift_confinement,
        title="Lift confinement",
        sentence="lifted the confinement of the organization",
        description="It can use every region again that is not reserved for others.",
        is_relevant=region_access.list_confining,
        roles=(OperatorRole.FLEET,),
    ),
    OperatorAction(
        Organization,
        "approve",
        customers.approve,
        title="Approve organization",
        sentence="approved the organization",
        description="It can have priced things on any plan, without a card, and keeps its unused clusters. "
        "Its own unpaid invoices still count.",
        is_relevant=lambda row: not row.closes_at and find_rules() and not is_approved(row.pk),
        roles=_CUSTOMER_CARE,
    ),
    OperatorAction(
        Organization,
        "withdraw-approval",
        customers.withdraw_approval,
        title="Withdraw approval",
        sentence="withdrew the approval of the organization",
        description="Its clusters keep working. To raise its costs, it needs what its plan requires.",
        is_relevant=lambda row: is_approved(row.pk),
        roles=_CUSTOMER_CARE,
    ),
    OperatorAction(
        Organization,
        "change-plan",
        customers.change_plan,
        title="Change plan",
        sentence="changed the plan of the organization",
        description="The plan’s limits and prices apply at once, so the organization must have agreed to them.",
        is_relevant=lambda row: not row.closes_at,
        roles=(OperatorRole.BILLING,),
        arguments=(
            ActionArgument(
                "plan",
                "Plan",
                "The `slug` of the plan that the organization gets.",
                lambda _actor, row: customers.list_other_plans(row),
            ),
        ),
    ),
    *_list_case_actions(Organization),
    *_list_case_actions(Cluster),
    OperatorAction(
        User,
        "close",
        closures.close_account,
        title="Close account",
        is_destructive=True,
        sentence="asked to close the account",
        description="The user loses access to their organizations. After an undo window, the account is deleted.",
        is_relevant=lambda row: not row.closes_at and not row.is_staff,
        roles=(OperatorRole.SUPPORT,),
    ),
    OperatorAction(
        User,
        "undo-closure",
        closures.reopen_account,
        title="Undo closure",
        sentence="undid the closure of the account",
        description="The user has access to their organizations again.",
        is_relevant=_has_undoable_closure,
        roles=(OperatorRole.SUPPORT,),
    ),
    OperatorAction(
        Cluster,
        "restart",
        _restart,
        title="Restart cluster",
        sentence="asked to restart the cluster",
        description="Its nodes restart with their data. With replicas, they do so one at a time.",
        is_relevant=_is_running,
    ),
    OperatorAction(
        Cluster,
        "resize",
        _resize,
        title="Resize cluster",
        sentence="asked to resize the cluster",
        description="The organization’s limits apply, and it pays for the new size. "
        "A resize that fails is rolled back.",
        is_relevant=lambda row: row.lifecycle != Lifecycle.DELETED,
        roles=(OperatorRole.FLEET,),
        arguments=(
            ActionArgument(
                "plan_type",
                "Size",
                "The `slug` of the new size.",
                lambda _actor, row: [size.pk for size in read.sizes_for(row)],
            ),
        ),
    ),
    OperatorAction(
        Cluster,
        "upgrade",
        _upgrade,
        title="Upgrade cluster",
        sentence="asked to upgrade the cluster",
        description="The cluster is backed up first. It rolls back if the new release does not become healthy.",
        is_relevant=_is_running,
        roles=(OperatorRole.FLEET,),
        arguments=(
            ActionArgument(
                "release",
                "Release",
                "The later engine release that the cluster gets.",
                lambda actor, row: read.cluster(actor, row.pk).upgrades,
            ),
        ),
    ),
    OperatorAction(
        Cluster,
        "suspend",
        suspensions.suspend_cluster,
        title="Suspend cluster",
        is_destructive=True,
        sentence="suspended the cluster",
        description="The engine stops and keeps its data. The team cannot resume, restore, copy or delete the cluster.",
        is_relevant=lambda row: not row.suspension_reason,
    ),
    OperatorAction(
        Cluster,
        "lift-suspension",
        suspensions.lift_cluster,
        title="Lift suspension",
        sentence="lifted the suspension of the cluster",
        description="The cluster resumes if it was running, unless its organization is suspended.",
        is_relevant=lambda row: row.suspension_reason,
    ),
    OperatorAction(
        Cluster,
        "revoke-credentials",
        revocations.revoke_of_cluster,
        title="Revoke all credentials",
        is_destructive=True,
        sentence="revoked all credentials of the cluster",
        description=f"Its credentials are revoked permanently. {_NEW_TOKENS}",
        is_relevant=lambda row: not row.deleted_at,
    ),
    OperatorAction(
        Cluster,
        "move",
        lambda run, row, region: run.change(move_cluster, row, region=region),
        title="Move cluster",
        sentence="asked to move the cluster",
        description="It moves now, with its address, credentials, data and backups. Its clients pause briefly.",
        is_relevant=lambda row: row.lifecycle != Lifecycle.DELETED and not row.is_lost,
        roles=(OperatorRole.FLEET,),
        arguments=(_TARGET,),
    ),
    OperatorAction(
        Cluster,
        "recover",
        lambda run, row, region: run.change(recover_cluster, row, region=region),
        title="Recover cluster",
        sentence="asked to recover the cluster",
        description="It starts in another region from its newest data in the store, whatever its team has chosen.",
        is_relevant=lambda row: row.is_lost or row.is_recovering,
        roles=(OperatorRole.FLEET,),
        arguments=(_TARGET,),
    ),
    OperatorAction(
        Cluster,
        "continue",
        data_loss.continue_after_loss,
        title="Continue without the lost data",
        is_destructive=True,
        sentence="gave up the lost data of the cluster",
        description="The cluster serves again from the data that its other nodes still have. Later work is lost, jobs "
        "may run again, and the history gets a gap. That cannot be undone, so first try to bring the disks back, and "
        "ask the team whether it prefers to restore a backup.",
        is_relevant=lambda row: row.data_loss and _is_running(row),
        roles=(OperatorRole.FLEET,),
    ),
    OperatorAction(
        Cluster,
        "continue-without-erasures",
        data_loss.continue_without_erasures,
        title="Continue without the erasures",
        is_destructive=True,
        sentence="gave up the lost data and erasures of the cluster",
        description="The cell continues without its lost data, although no intact cell can tell it what was erased. "
        "Workers may get the jobs of erased instances, so first try to start another cell, and ask the team.",
        is_relevant=lambda row: row.data_loss and row.data_loss.get("lacks_erasures") and _is_running(row),
        roles=(OperatorRole.FLEET,),
    ),
    OperatorAction(
        Region,
        "self-test",
        _request_self_test,
        title="Test region",
        sentence="asked to test the region",
        description="Flowplane starts a temporary cluster of the smallest size, checks what teams will need, and "
        "deletes the cluster. No organization sees it or pays for it.",
        is_relevant=lambda row: not row.lost_since and not row.maintenance_since,
        roles=(OperatorRole.FLEET,),
    ),
    OperatorAction(
        Region,
        "drain",
        draining.start_draining,
        title="Drain region",
        released_action="operator.region.draining_begun",
        sentence="started draining the region",
        description="It accepts no new clusters, and its clusters move to other regions. With the pace “windows”, they "
        "do so in their maintenance windows after a week’s notice; with “now”, at once. Their teams get a mail "
        "with your reason.",
        is_relevant=lambda row: not row.lost_since,
        roles=(OperatorRole.FLEET,),
        arguments=(
            ActionArgument(
                "pace",
                "Pace",
                "`windows` moves each cluster in its maintenance window, and `now` does not wait.",
                lambda _actor, _row: list(draining.PACES),
            ),
        ),
    ),
    OperatorAction(
        Region,
        "stop-draining",
        draining.stop_draining,
        title="Stop draining",
        released_action="operator.region.draining_ended",
        sentence="stopped draining the region",
        description="The region accepts new clusters again if it did before.",
        is_relevant=lambda row: row.draining_since,
        roles=(OperatorRole.FLEET,),
    ),
    OperatorAction(
        Region,
        "declare-lost",
        lost_regions.declare_lost,
        title="Declare region lost",
        is_destructive=True,
        sentence="declared the loss of the region",
        description="Its clusters are recovered in other regions, and lose what they had not archived. That cannot be "
        "undone, so first check that clients cannot reach them either. Teams get a public service notice and a mail.",
        is_relevant=lambda row: row.unreachable_since,
        roles=(OperatorRole.FLEET,),
    ),
    OperatorAction(
        Region,
        "declare-back",
        lost_regions.declare_back,
        title="Put back into service",
        sentence="declared the return of the region",
        description="The region is no longer lost, and accepts new clusters again if it did before.",
        is_relevant=lambda row: row.lost_since,
        roles=(OperatorRole.FLEET,),
    ),
    OperatorAction(
        Credential,
        "revoke",
        revocations.revoke_one,
        title="Revoke credential",
        is_destructive=True,
        sentence="revoked the credential",
        description="This is permanent. "
        f"Revoking a cluster credential also affects the cluster’s engine. {_NEW_TOKENS}",
        is_relevant=lambda row: not row.revoked_at or row.audience_id,
    ),
)


@transaction.atomic
def perform(
    action: OperatorAction,
    *,
    actor: Actor,
    target_id: UUID | str,
    reason: str,
    is_dry_run: bool = False,
    **arguments: str | list[str],
) -> ActionRun:
    """Run an action, record it, and mail the owner and the admins. A dry run raises the same errors."""
    actor.require_role(*action.roles)
    reason = clean_reason(reason)
    row = _lock_target(action, target_id)
    organization_id = row.pk if isinstance(row, Organization) else getattr(row, "organization_id", None)
    run = ActionRun(within(actor, organization_id) if organization_id else actor, reason, is_dry_run)
    arguments.setdefault(TOGETHER_WITH.name, [])
    action.apply(run, row, *(arguments[argument.name] for argument in action.arguments))
    if is_dry_run:
        transaction.set_rollback(True)
        return run
    del arguments[TOGETHER_WITH.name]
    details = {"reason": reason, **arguments}
    _announce(action, actor, row, organization_id, details)
    for organization in run.further_targets:
        _announce(action, actor, organization, organization.pk, details)
    return run


def _announce(
    action: OperatorAction, actor: Actor, row: Any, organization_id: UUID | None, details: Mapping[str, object]
) -> None:
    changes = {name: (None, value) for name, value in {"name": row.name, **details}.items()}
    event = audit.record(actor, action=action.audit_action, target=row, changes=changes)
    if isinstance(row, User):
        tenancy.queue_mail(kind=MailKind.OPERATOR_ACTION, address=row.email, user=row, subject_id=str(event.pk))
        return
    for member in _list_managers(organization_id, row):
        tenancy.queue_member_mail(kind=MailKind.OPERATOR_ACTION, member=member, subject_id=str(event.pk))


def _list_managers(organization_id: UUID | None, target: object) -> list[Membership]:
    """Return the owner and the admins who can see the target."""
    members = Membership.objects.filter(organization__in=[organization_id], role__in=(Role.OWNER, Role.ADMIN))
    return [
        member
        for member in members.filter(user__is_active=True).select_related("user")
        if not isinstance(target, Cluster | Credential) or is_within(member.effective_limits, target.audience_id)
    ]


def _lock_target(action: OperatorAction, target_id: UUID | str) -> Cluster | Region | Organization | Credential | User:
    row = action.model.objects.filter(pk=target_id).first()
    if row is None:
        raise NotFound(f"There is no such {action.target}.")
    if isinstance(row, Organization):
        return suspensions.lock_with_clusters(row.pk)
    if isinstance(row, Region) and row.lost_since:  # a recovery's switch locks its cluster, and then the region
        list(row.clusters.order_by("pk").select_for_update(no_key=True).values("pk"))
    if isinstance(row, User | Region):
        return type(row).objects.select_for_update(no_key=True).get(pk=row.pk)
    # A credential is locked by its own service, after its cluster.
    return Cluster.objects.select_for_update(no_key=True).get(pk=row.pk) if isinstance(row, Cluster) else row


def register_topic() -> None:
    """Tell the mail queue how to describe an action."""
    mail.TOPIC_FINDERS[MailKind.OPERATOR_ACTION] = _find_topic


def _find_topic(queued: OutgoingMail) -> mail.MailTopic:
    event = AuditEvent.objects.select_related("organization").get(pk=queued.subject_id)
    details = {
        "what": next(action.sentence for action in ACTIONS if action.audit_action == event.action),
        "at": event.at,
        "organization": event.organization and event.organization.name,
        "operator": event.actor_label,
        "reason": event.changes["reason"][1],
    }
    return mail.MailTopic(event.changes["name"][1], f"/audit?organization={event.organization_id}", details)
