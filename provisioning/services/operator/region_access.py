"""Reserve a region for organizations, and confine an organization to regions.

Neither is accepted while a cluster contradicts it, so both always describe where the clusters really are.
Each action gets an organization that is locked with its clusters.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from uuid import UUID

from django.db.models import Q, QuerySet

from common.errors import Conflict
from provisioning import executor
from provisioning.domain.enums import OPEN_STATES
from provisioning.errors import InvalidSpec
from provisioning.models import Cluster, Move, Region
from provisioning.services.operator.run import ActionRun
from tenants.models import Organization

_MAX_NAMED = 5


def list_reserved(organization: Organization) -> list[str]:
    """Return the regions that are reserved for an organization."""
    return _list_slugs(Q(reserved_for__contains=[organization.pk]))


def list_reservable(organization: Organization) -> list[str]:
    """Return the regions that are not reserved for an organization yet."""
    return _list_slugs(~Q(reserved_for__contains=[organization.pk]))


def list_confining(organization: Organization) -> list[str]:
    """Return the regions to which an organization is confined. It is not confined if there are none."""
    return _list_slugs(Q(confined_organizations__contains=[organization.pk]))


def list_confinable(organization: Organization) -> list[str]:
    """Return the regions that are not reserved for others alone."""
    return _list_slugs(Q(reserved_for=[]) | Q(reserved_for__contains=[organization.pk]))


def reserve(run: ActionRun, organization: Organization, slug: str, together_with: Collection[str]) -> None:
    """Add an organization, and others by their ids, to those for which a region is reserved."""
    region = _lock_region(slug)
    if organization.pk in region.reserved_for:
        raise Conflict("The region is already reserved for this organization.", field="region")
    others = [it for it in _find_others(organization, together_with) if it.pk not in region.reserved_for]
    region.reserved_for += [it.pk for it in (organization, *others)]
    strangers = _query_clusters_in([slug]).exclude(organization__in=region.reserved_for)
    sharing = _suggest_together("To share the region", strangers.values_list("organization", flat=True))
    _require_none(strangers, f"Other organizations have clusters in “{slug}”", sharing)
    confined = Organization.objects.filter(pk__in=region.confined_organizations).exclude(pk__in=region.reserved_for)
    if other := confined.first():
        sharing = _suggest_together("To share the region", confined.values_list("pk", flat=True))
        raise Conflict(f"The organization {other} is confined to “{slug}”. Change its regions first. {sharing}")
    region.save(update_fields=["reserved_for"])
    run.further_targets += others
    holders = Organization.objects.filter(pk__in=region.reserved_for).order_by("name")
    run.notes.append(f"The region “{slug}” is reserved for: {', '.join(map(str, holders))}.")
    run.notes += _describe_stores(slug)
    if Move.objects.filter(has_old_engine=True, old_region=region).exclude(organization__in=holders).exists():
        run.notes.append("It still has old engines of other organizations’ moved clusters, until their removal is due.")
    if not region.is_open:
        run.notes.append("The region is closed. Open it on its page, so that it accepts clusters.")
    if (confining := list_confining(organization)) and slug not in confining:
        run.notes.append("The organization is confined to other regions. Add this one to them, so that it can be used.")


def end_reservation(run: ActionRun, organization: Organization, slug: str, together_with: Collection[str]) -> None:
    """Remove organizations from those for which a region is reserved. After the last one, the region is closed."""
    region = _lock_region(slug)
    if organization.pk not in region.reserved_for:
        raise Conflict("The region is not reserved for this organization.", field="region")
    others = [it for it in _find_others(organization, together_with) if it.pk in region.reserved_for]
    for leaving in (organization, *others):
        if leaving.pk in region.confined_organizations:
            raise Conflict(f"The organization {leaving} is confined to “{slug}”. Change its regions first.")
        region.reserved_for.remove(leaving.pk)
    run.further_targets += others
    if region.reserved_for:
        own = _query_clusters_in([slug]).filter(organization__in=[organization, *others])
        ending = _suggest_together("To end all its reservations", region.reserved_for)
        _require_none(own, f"Clusters would lose their right to be in “{slug}”", ending)
        run.notes.append("The region stays reserved for its other organizations.")
    else:
        # An empty region would otherwise get the next cluster of any stranger.
        region.is_open = False
        run.notes.append(
            "The region is no longer reserved, so its name and its future notices become public. It accepts no new "
            "clusters until you open it on its page."
        )
    region.save(update_fields=["reserved_for", "is_open"])


def confine(run: ActionRun, organization: Organization, slugs: Collection[str]) -> None:
    """Replace the regions to which an organization is confined."""
    regions = _lock_confining(organization, slugs)
    confinable = list_confinable(organization)
    if not slugs or not set(slugs).issubset(confinable):
        raise InvalidSpec(f"Choose one or more of: {', '.join(confinable)}.", field="regions")
    elsewhere = _query_clusters_in(_list_slugs(~Q(pk__in=slugs))).filter(organization=organization)
    _require_none(elsewhere, "The organization has clusters in other regions")
    _set_confining(organization, regions, slugs)
    run.notes.append(f"The organization uses only: {', '.join(list_confining(organization))}.")
    run.notes += [note for slug in sorted(set(slugs)) for note in _describe_stores(slug)]
    if Move.objects.filter(has_old_engine=True, organization=organization).exclude(old_region__in=slugs).exists():
        run.notes.append("Other regions still have the old engines of its moved clusters, until their removal is due.")
    if len(set(slugs)) == 1:
        run.notes.append("If that region is drained or lost, its clusters wait until you add another.")


def lift_confinement(run: ActionRun, organization: Organization) -> None:
    """Let an organization use every region that is not reserved for others."""
    regions = _lock_confining(organization, ())
    if not regions:
        raise Conflict("This organization is not confined to any regions.")
    _set_confining(organization, regions, ())
    run.notes.append(f"The organization can use: {', '.join(list_confinable(organization))}.")


def _describe_stores(slug: str) -> Iterator[str]:
    """Say where a region's data leaves it. The installation's settings decide that."""
    if (store := executor.store_of(slug)) and store.is_shared:
        yield f"The backups of “{slug}” go to the shared store, until you give the region a store of its own."
    if executor.second_site_of(slug):
        yield f"The backups of “{slug}” are also copied to its second site."


def _find_others(organization: Organization, ids: Collection[str]) -> list[Organization]:
    found = set()
    for text in ids:
        try:
            found.add(Organization.objects.get(pk=UUID(text)))
        except ValueError, Organization.DoesNotExist:
            raise InvalidSpec(f"No organization has the ID “{text}”.", field="together_with") from None
    return sorted(found - {organization}, key=str)


def _suggest_together(purpose: str, organization_ids: Iterable[UUID]) -> str:
    organizations = Organization.objects.filter(pk__in=organization_ids).order_by("name")[:_MAX_NAMED]
    listed = ", ".join(f"{it.pk} ({it})" for it in organizations)
    return f"{purpose} instead, add these IDs to “Together with”: {listed}."


def _list_slugs(condition: Q) -> list[str]:
    return list(Region.objects.filter(condition).order_by("slug").values_list("slug", flat=True))


def _lock_region(slug: str) -> Region:
    region = Region.objects.select_for_update(no_key=True).filter(pk=slug).first()
    if region is None:
        raise InvalidSpec(f"There is no region “{slug}”.", field="region")
    return region


def _lock_confining(organization: Organization, slugs: Collection[str]) -> list[Region]:
    """Lock these regions, and those to which the organization is confined now."""
    concerned = Q(pk__in=slugs) | Q(confined_organizations__contains=[organization.pk])
    return list(Region.objects.filter(concerned).order_by("slug").select_for_update(no_key=True))


def _set_confining(organization: Organization, regions: list[Region], slugs: Collection[str]) -> None:
    for region in regions:
        region.confined_organizations = [other for other in region.confined_organizations if other != organization.pk]
        if region.pk in slugs:
            region.confined_organizations.append(organization.pk)
        region.save(update_fields=["confined_organizations"])


def _query_clusters_in(slugs: Collection[str]) -> QuerySet[Cluster]:
    """Return the clusters that are in these regions, or on their way there."""
    coming = Move.objects.filter(target__in=slugs, switched_at=None, operation__state__in=OPEN_STATES)
    return Cluster.objects.live().filter(Q(region__in=slugs) | Q(pk__in=coming.values("cluster")))


def _require_none(clusters: QuerySet[Cluster], problem: str, alternative: str = "") -> None:
    if names := list(clusters.order_by("name").values_list("name", flat=True)[:_MAX_NAMED]):
        listed = ", ".join(f"“{name}”" for name in names)
        raise Conflict(f"{problem}, such as {listed}. Move or delete those clusters first. {alternative}".strip())
