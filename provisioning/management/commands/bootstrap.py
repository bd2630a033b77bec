"""Fill the catalogue and create the first signing key. Safe to repeat: only a new release changes existing rows."""

from __future__ import annotations

import logging
from dataclasses import asdict, replace
from typing import Any

from django.conf import settings
from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import transaction

from billing.models import Plan
from billing.plans import STARTING_PLANS
from common.errors import Conflict
from provisioning import trust
from provisioning.backends.local.layout import create_region
from provisioning.domain.catalogue import (
    CHANNELS,
    DEFAULT_REGION,
    DNS_LABEL,
    INVALID_DOMAIN_MESSAGE,
    SIZES,
    UNUSED_FIELDS_WARNING,
    RegionEntry,
    is_domain,
)
from provisioning.domain.placement import KUBERNETES_CAP
from provisioning.domain.releases import MANAGED_PATTERN, RELEASES
from provisioning.models import Channel, Region, Release, Size
from provisioning.reconciler.periodic import publish_keys
from provisioning.services.releases.new_releases import add_releases
from provisioning.services.starting_prices import publish_starting_prices
from tenants import services as tenancy
from tenants.tokens.peppers import keep_first_pepper

logger = logging.getLogger(__name__)

MAX_SLUG_LENGTH = 32


class Command(BaseCommand):
    """Run once after `migrate`."""

    help = "Fill the catalogue (plans, prices, region, sizes, releases, channels) and create the first signing key."

    def add_arguments(self, parser: CommandParser) -> None:
        """Allow a Kubernetes region as the first region. Inside a pod, a local engine would be lost with the pod."""
        parser.add_argument("--kubernetes-region", metavar="SLUG", help="create this region instead of the local one")
        parser.add_argument("--local-region", metavar="SLUG", help="add a further region on this machine")
        parser.add_argument("--region-name", metavar="NAME", help="display name (default: SLUG)")
        parser.add_argument("--region-domain", metavar="DOMAIN", help="its engines are <cluster id>.DOMAIN")
        parser.add_argument("--without-prices", action="store_true", help="give a new installation no price books")

    def handle(self, *args: Any, **options: Any) -> None:
        """Insert missing rows, and publish the public keys to the regions."""
        region = _initial_region(options["kubernetes_region"], options["region_name"], options["region_domain"])
        if slug := options["local_region"]:
            if options["kubernetes_region"] or not DNS_LABEL.fullmatch(slug) or len(slug) > MAX_SLUG_LENGTH:
                raise CommandError("--local-region: Give one region, with a short name such as second.")
            region = replace(DEFAULT_REGION, slug=slug, name=options["region_name"] or slug)
        with transaction.atomic():
            # An upgrade must not start to charge anybody.
            gets_prices = not options["without_prices"] and not Plan.objects.exists()
            _fill_catalogue(region)
            if gets_prices:
                publish_starting_prices(currency=settings.BILLING_CURRENCY)
            tenancy.ensure_signing_key()
            try:
                keep_first_pepper()
            except Conflict:
                raise CommandError(
                    "FLOWPLANE_CREDENTIAL_PEPPER is a list. Set it to the one pepper that the previous release used, "
                    "finish the upgrade, and rotate it afterwards."
                ) from None
        if options["local_region"]:
            self.stdout.write(f"The region {region.slug} is ready.")
        publish_keys()
        trust.publish(settings.CA_CERT_FILE)
        if Release.objects.exclude(version__regex=MANAGED_PATTERN).exists():
            logger.warning(UNUSED_FIELDS_WARNING)


def _initial_region(slug: str | None, name: str | None, domain: str | None) -> RegionEntry:
    if slug is None:
        return DEFAULT_REGION
    if not domain:
        raise CommandError("--kubernetes-region needs --region-domain.")
    return RegionEntry(slug, name or slug, backend="kubernetes", domain=domain, max_clusters=KUBERNETES_CAP)


def _fill_catalogue(region: RegionEntry) -> None:
    for terms in STARTING_PLANS:
        _insert(Plan, "slug", asdict(terms))
    if not Region.objects.filter(slug=region.slug).exists():
        if not is_domain(region.domain):
            raise CommandError(f"--region-domain: {INVALID_DOMAIN_MESSAGE}")
        if region.backend == "local":
            # Create the folder only with the row. Later, a missing folder means a missing disk, and must not be
            # recreated empty.
            create_region(settings.HOME_DIR / region.slug)
        _insert(Region, "slug", asdict(region))
    # Processes of the previous release may not support a size that an upgrade adds. An operator enables it later.
    is_new = not Size.objects.exists()
    for size in SIZES:
        _insert(Size, "slug", asdict(size) | {"is_offered": is_new})
    add_releases(RELEASES)
    for channel in CHANNELS:
        fields = {"slug": channel.slug, "name": channel.name, "default_release_id": channel.default_release}
        if _insert(Channel, "slug", fields):
            releases = Release.objects.filter(version__in=channel.releases)
            Channel.objects.get(slug=channel.slug).releases.set(releases)


def _insert(model: type[Any], key: str, fields: dict[str, Any]) -> bool:
    return bool(model.objects.get_or_create(**{key: fields[key]}, defaults=fields)[1])
