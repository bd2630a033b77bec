"""Deadlines of the installation itself."""

from __future__ import annotations

import math
from datetime import datetime

from django.conf import settings
from django.db.models.functions import Now
from django.utils import timezone

from provisioning import trust
from tenants.models import AuditEvent

# The clock process reconciles a cluster that is 15 s overdue. Eight times that means that nothing is reconciling.
MAX_OVERDUE_RECONCILE_SECONDS = 120.0

# A mail is first retried after a minute. If it is still unsent after five minutes, delivery is broken.
MAX_UNSENT_MAIL_SECONDS = 300.0


def measure_backup_seconds() -> float:
    """Return the age of the newest backup of Flowplane itself, or infinity. One statement."""
    # A backup does not contain its own audit event, so a restored database only has the restore event.
    events = AuditEvent.objects.filter(
        organization=None, action__in=("installation.backed_up", "installation.restored")
    ).order_by("-at", "-id")
    if newest := events.annotate(now=Now()).values_list("changes", "now").first():
        changes, now = newest
        return float((now - datetime.fromisoformat(changes["created_at"][1])).total_seconds())
    return math.inf


def measure_authority_seconds() -> float:
    """Return the time until the certificate authority expires, or 0 if its certificate cannot be read."""
    expires_at = trust.read_expiry(settings.CA_CERT_FILE)
    return (expires_at - timezone.now()).total_seconds() if expires_at else 0
