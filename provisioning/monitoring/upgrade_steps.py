"""The steps of this release's upgrade checklist that concern only some installations, and what each concerns here.

Each release replaces these steps with its own, as docs/develop/releasing.md says.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from billing.models import VatRate
from billing.pricing.tax import is_in_eu
from billing.selectors.accounts import load_seller
from provisioning.models import Region
from tenants.models import Organization
from tenants.services.federation.warnings import (
    list_organizations_known_by_name,
    list_organizations_with_unconfirmed_accounts,
)


@dataclass(frozen=True, slots=True)
class UpgradeStep:
    """A step of the checklist.

    Attributes:
        find_concerned: returns a line for each thing to look at. Without any, the step needs no action.
    """

    title: str
    advice: str
    find_concerned: Callable[[], list[str]]


def _find_rates_across_the_border() -> list[str]:
    seller = load_seller()
    # A seller without a VAT ID charges no tax at all.
    if not seller.vat_id:
        return []
    abroad = VatRate.objects.exclude(country=seller.country).exclude(percent=0).order_by("country", "month")
    return [str(rate) for rate in abroad if not (is_in_eu(seller.country) and is_in_eu(rate.country))]


def _find_regions_with_sleeping_clusters() -> list[str]:
    regions = Region.objects.filter(backend="kubernetes", clusters__is_asleep=True, clusters__deleted_at=None)
    return [f"The region {slug}" for slug in regions.order_by("slug").distinct().values_list("slug", flat=True)]


def _name_organizations(organizations: list[Organization]) -> list[str]:
    return [f"The organization {it.name} ({it.pk})" for it in organizations]


UPGRADE_STEPS = (
    UpgradeStep(
        "VAT rates across the EU’s border",
        "These rates had no effect, and now tax drafts. Delete a rate unless the seller owes that country’s tax.",
        _find_rates_across_the_border,
    ),
    UpgradeStep(
        "Sleeping clusters on Kubernetes",
        "They now get their region’s present values without a wake. Check those values.",
        _find_regions_with_sleeping_clusters,
    ),
    UpgradeStep(
        "Members who are identified only by a name",
        "Ask each owner to follow the warning on the page Company sign-in or SCIM.",
        lambda: _name_organizations(list_organizations_known_by_name()),
    ),
    UpgradeStep(
        "Members who may have an earlier person’s account",
        "Ask each owner to review the unconfirmed accounts on the page Members.",
        lambda: _name_organizations(list_organizations_with_unconfirmed_accounts()),
    ),
)
