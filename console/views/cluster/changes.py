"""Pages that preview a cluster change before applying it. Some require choosing an option first."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any
from uuid import UUID

from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_http_methods, require_POST

from console.forms import (
    ArchiveForm,
    ChoiceForm,
    ConfirmForm,
    DowngradeForm,
    FormerDataForm,
    ResizeForm,
    TargetRegionForm,
    TypedNameForm,
    UpgradeForm,
    archive_choices,
    size_choices,
)
from console.forms.growth import CeilingsForm, DiskForm, disk_choices
from console.previews import as_shown, show_change
from console.views.common import (
    call_service,
    has_field_errors,
    organization_page,
    renew_generation,
    show_sizes,
    status_of,
)
from provisioning import policy, selectors, services
from provisioning.domain.enums import OperationKind
from provisioning.former.requests import delete_former_data, start_on_new_engine, stop_former_engine
from provisioning.policy import Change, OtherChange
from provisioning.selectors import ClusterDetail
from provisioning.selectors.costs import estimate_ceilings, size_offers
from provisioning.selectors.moves import list_targets, target_refusal
from provisioning.selectors.options import sizes_with_more_memory
from provisioning.selectors.quota import find_largest_disk_gib
from provisioning.services.moves.requests import move_cluster, recover_cluster
from tenants.actor import Actor
from tenants.roles import Permission

if TYPE_CHECKING:
    from provisioning.models import Operation


@dataclass(frozen=True, slots=True)
class ChangePage:
    """A page that previews and confirms a change. With `typed_form`, the user must type the cluster's name."""

    title: str
    button: str
    explanation: str
    change: Change
    service: Callable[..., Operation]
    is_danger: bool = False
    typed_form: type[TypedNameForm] | None = None

    @property
    def permission(self) -> Permission:
        """The permission that the page requires."""
        return policy.permission_for_change(self.change)


CHANGES = {
    "suspend": ChangePage(
        "Suspend", "Suspend cluster",
        "The engine stops and its data is kept. Clients cannot connect until you resume the cluster. "
        "Timers that become due in the meantime fire after it resumes.",
        OperationKind.SUSPEND, services.suspend_cluster,
    ),
    "resume": ChangePage(
        "Resume", "Resume cluster", "The engine restarts with its existing data.",
        OperationKind.RESUME, services.resume_cluster,
    ),
    "restore": ChangePage(
        "Undo deletion", "Undo deletion",
        "A cluster that was running restarts with its data. A cluster that was suspended stays suspended. "
        "The cluster counts against your plan again.",
        OperationKind.UNDO_DELETION, services.undo_deletion,
    ),
    "revoke-access": ChangePage(
        "Revoke access now", "Revoke access",
        "The engine rejects all access tokens issued so far. Clients with an active credential request "
        "a new token and reconnect. To block a client, disable or delete its credential first.",
        OperationKind.REVOKE_ACCESS, services.revoke_access, is_danger=True,
    ),
    "stop-former-engine": ChangePage(
        "Stop the former engine", "Stop engine permanently",
        "The former engine stops permanently, and its running instances cannot be continued. You can later start the "
        "cluster on the new engine, without its data.",
        OperationKind.STOP_FORMER, stop_former_engine, is_danger=True,
    ),
    "delete-former-data": ChangePage(
        "Delete old data", "Delete old data",
        "The former engine’s processes and instances are deleted. The cluster, its credentials and everything on the "
        "new engine are kept.",
        OperationKind.DELETE_FORMER, delete_former_data, is_danger=True, typed_form=FormerDataForm,
    ),
}  # fmt: skip


@require_http_methods(["GET", "POST"])
@organization_page
def cluster_change(request: HttpRequest, actor: Actor, cluster_id: UUID, change_name: str) -> HttpResponse:
    """Preview a change, and apply it on confirmation."""
    change = CHANGES[change_name]
    actor.require(change.permission)
    detail = selectors.cluster(actor, cluster_id)
    make_form = partial(change.typed_form, expected_name=detail.row.name) if change.typed_form else ConfirmForm
    form = make_form(request.POST or None, initial={"generation": detail.row.spec_generation})
    requested = partial(change.service, actor=actor, cluster_id=cluster_id)
    if form.is_valid():
        apply = partial(requested, expected_generation=form.cleaned_data["generation"])
        if call_service(form, as_shown(request, apply)):
            return redirect("console:cluster", cluster_id)
        renew_generation(form, detail.row.spec_generation)
    context = {"cluster": detail, "change": change, "name": change_name, "form": form, **show_change(requested)}
    return render(request, "console/cluster_change.html", context, status=status_of(form))


@dataclass(frozen=True, slots=True)
class ChoicePage(ChangePage):
    """A change page with options to choose from, and a message for when there are none.

    `return_to` is the cluster's page that it leads back to.
    """

    form: type[ChoiceForm] = ChoiceForm
    choices: Callable[[ClusterDetail], Iterable[tuple[str, str]]] = lambda _detail: ()
    empty_message: str = ""
    initial: Callable[[ClusterDetail], dict[str, Any]] = lambda _detail: {}
    form_arguments: Callable[[Actor, ClusterDetail], dict[str, Any]] = lambda _actor, _detail: {}
    return_to: str = "console:cluster"


def _sizes(detail: ClusterDetail) -> Iterable[tuple[str, str]]:
    others = selectors.sizes_for(detail.row)
    # The questions begin with the present answers.
    present = [detail.row.size] if others and detail.row.size.is_offered else []
    return size_choices([*present, *others])


def _sizes_on_new_engine(detail: ClusterDetail) -> Iterable[tuple[str, str]]:
    return size_choices(() if detail.is_managed else selectors.sizes_on_new_engine(detail.row))


def _present_size(detail: ClusterDetail) -> dict[str, Any]:
    return {"plan_type": detail.row.size_id}


def _releases(detail: ClusterDetail) -> Iterable[tuple[str, str]]:
    return [(version, version) for version in detail.upgrades]


def _regions(detail: ClusterDetail) -> Iterable[tuple[str, str]]:
    regions = (region for region in list_targets() if not target_refusal(detail.row, region))
    return [(region.pk, ", ".join([region.name, *region.labels])) for region in regions]


def _archive_days(detail: ClusterDetail) -> dict[str, Any]:
    return {"archive_days": detail.row.archive_days or policy.DEFAULT_ARCHIVE_DAYS}


def _disks(detail: ClusterDetail, current_gib: int = 0) -> Iterable[tuple[str, str]]:
    return disk_choices(detail.row.disk_mib, find_largest_disk_gib(detail.row), current_gib)


def _disk_ceilings(detail: ClusterDetail) -> Iterable[tuple[str, str]]:
    return [("0", "Do not grow"), *_disks(detail, detail.row.max_disk_gib)]


def _size_ceilings(actor: Actor, detail: ClusterDetail) -> dict[str, Any]:
    larger = sizes_with_more_memory(detail.row)
    sizes = [size for size in (*larger, detail.row.max_size) if size]
    offers = size_offers(actor, sizes, detail.row).by_size
    beyond_plan = [slug for slug, offer in offers.items() if offer.exceeds]
    return {"sizes": sizes, "beyond_plan": beyond_plan, "has_larger_size": bool(larger)}


def _current_ceilings(detail: ClusterDetail) -> dict[str, Any]:
    return {"max_disk_gib": detail.row.max_disk_gib, "max_size": detail.row.max_size_id}


CHOICES = {
    "resize": ChoicePage(
        "Resize", "Resize cluster",
        "The cluster keeps its address and data, so only sizes with at least its replicas and partitions are offered.",
        OperationKind.RESIZE, services.resize_cluster,
        form=ResizeForm, choices=_sizes, initial=_present_size,
        empty_message="No other size has this cluster’s replication factor, and at least its partitions and cells.",
    ),
    "expand-disk": ChoicePage(
        "Expand disk", "Expand disk",
        "Each node gets a larger disk while it serves. The history may use a quarter of it.",
        OperationKind.EXPAND_DISK, services.expand_disk,
        form=DiskForm, choices=_disks,
        empty_message="This cluster has the largest disk already.",
    ),
    "growth": ChoicePage(
        "Automatic growth", "Save ceilings",
        "The cluster gets more disk or memory before it runs short, up to these ceilings. You pay only for what it "
        "has. Owners and admins get a mail about each growth.",
        OtherChange.SCHEDULE, services.update_cluster,
        form=CeilingsForm, choices=_disk_ceilings, form_arguments=_size_ceilings, initial=_current_ceilings,
        return_to="console:cluster_size",
    ),
    "upgrade": ChoicePage(
        "Upgrade", "Upgrade cluster",
        "The cluster moves to a newer engine release. Processes, instances and credentials are kept.",
        OperationKind.UPGRADE, services.upgrade_cluster,
        form=UpgradeForm, choices=_releases,
        empty_message="No upgrade is available on this cluster’s channel.",
    ),
    "downgrade": ChoicePage(
        "Downgrade", "Downgrade cluster",
        "The cluster goes back to an earlier engine release, without the features added since. Processes, instances "
        "and credentials are kept, including those from after the upgrade.",
        OperationKind.DOWNGRADE, services.downgrade_cluster,
        form=DowngradeForm, choices=lambda detail: [(version, version) for version in detail.downgrades],
        empty_message="No earlier release on this cluster’s channel can read its data.",
    ),
    "move": ChoicePage(
        "Move to another region", "Move cluster",
        "The cluster keeps its address, credentials, instances, history, settings and backups. Clients pause, usually "
        "for well under a minute, and reconnect by themselves.",
        OperationKind.MOVE, move_cluster,
        form=TargetRegionForm, choices=_regions, empty_message="No other region can accept this cluster at present.",
    ),
    "recover": ChoicePage(
        "Recover in another region", "Recover cluster",
        "The cluster starts from its newest archived time or backup, with its address, credentials and settings.",
        OperationKind.RECOVER, recover_cluster,
        form=TargetRegionForm, choices=_regions, empty_message="No other region can accept this cluster at present.",
    ),
    "archive": ChoicePage(
        "Point-in-time recovery", "Save setting",
        "The engine archives its log in the backup store every minute, from the time you turn this on. Turning it on "
        "or off restarts the engine. Changing only the days does not.",
        OperationKind.SET_ARCHIVE, services.update_cluster,
        form=ArchiveForm, choices=lambda _detail: archive_choices(), initial=_archive_days,
        return_to="console:cluster_backups",
    ),
    "start-on-new-engine": ChoicePage(
        "Start on the new engine", "Start on the new engine",
        "The cluster keeps its name, endpoint, credentials and history, so your clients’ env files keep working. It "
        "starts empty. It counts against your plan again.",
        OperationKind.START_NEW_ENGINE, start_on_new_engine,
        form=ResizeForm, choices=_sizes_on_new_engine, initial=_present_size,
        empty_message="This cluster is already on the new engine.",
    ),
}  # fmt: skip


@require_http_methods(["GET", "POST"])
@organization_page
def cluster_choice(request: HttpRequest, actor: Actor, cluster_id: UUID, choice_name: str) -> HttpResponse:
    """Show the options with a preview, and apply the change on confirmation."""
    choice = CHOICES[choice_name]
    detail, form = _load_form(request, actor, cluster_id, choice)
    if form.is_valid() and "foresee" not in request.POST:
        generation = form.cleaned_data["generation"]
        apply = partial(
            choice.service,
            actor=actor,
            cluster_id=cluster_id,
            expected_generation=generation,
            **form.service_arguments(),
        )
        if operation := call_service(form, as_shown(request, apply)):
            # The overview shows an operation's progress.
            return redirect("console:cluster" if operation.finished_at is None else choice.return_to, cluster_id)
        renew_generation(form, detail.row.spec_generation)
    context = {"cluster": detail, "choice": choice, "form": form, **show_sizes(actor, form, request.path, detail.row)}
    context |= _preview_context(choice, actor, detail, form)
    return render(request, "console/cluster_choice.html", context, status=status_of(form))


@require_POST
@organization_page
def cluster_choice_preview(request: HttpRequest, actor: Actor, cluster_id: UUID, choice_name: str) -> HttpResponse:
    """Render the preview fragment, which is refreshed whenever the form changes."""
    choice = CHOICES[choice_name]
    detail, form = _load_form(request, actor, cluster_id, choice)
    form.is_valid()
    context = {"cluster": detail, **_preview_context(choice, actor, detail, form)}
    context |= show_sizes(actor, form, reverse(f"console:cluster_{choice_name}", args=[cluster_id]), detail.row)
    return render(request, "console/parts/choice_preview_refresh.html", context)


def _load_form(
    request: HttpRequest, actor: Actor, cluster_id: UUID, choice: ChoicePage
) -> tuple[ClusterDetail, ChoiceForm]:
    actor.require(choice.permission)
    detail = selectors.cluster(actor, cluster_id)
    initial = {"generation": detail.row.spec_generation} | choice.initial(detail)
    if size := request.GET.get("size"):
        initial["plan_type"] = size
    return detail, choice.form(
        request.POST or None, initial=initial, choices=choice.choices(detail), **choice.form_arguments(actor, detail)
    )


def _preview_context(choice: ChoicePage, actor: Actor, detail: ClusterDetail, form: ChoiceForm) -> dict[str, Any]:
    """Return the preview of the chosen option, or the reason it would be rejected."""
    if not form.choices or has_field_errors(form):
        return {"preview": None, "refusal": ""}
    context = show_change(partial(choice.service, actor=actor, cluster_id=detail.row.pk, **form.service_arguments()))
    preview = context["preview"]
    if preview and not preview.changes and isinstance(form, CeilingsForm):
        context["preview"] = replace(preview, cost=estimate_ceilings(detail.row))
    return context
