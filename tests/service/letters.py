"""Reads mails as a customer does, and compares what they claim with the rows and with what later happens."""

import re
from datetime import UTC, datetime

from provisioning.models import Cluster
from tenants.models import Closure, Organization

# The subjects of the mails about money that is owed.
ABOUT_DEBT = re.compile(r"could not be charged|is overdue|billing details|it pays|has not paid|The clusters of|closed")
_STEP = re.compile(r"(?:The next step is|Also planned is) (?:a|the) (.+?), not before (\d+ \w+ \d{4} at \d\d:\d\d) UTC")


def read_steps(text):
    """Return the time of each step that a text announces, by the step's words."""
    return {step: datetime.strptime(at, "%d %B %Y at %H:%M").replace(tzinfo=UTC) for step, at in _STEP.findall(text)}


def check_claims(mail, organization_id):
    """Assert that a mail is true of the organization now."""
    organization = Organization.objects.get(pk=organization_id)
    is_stopped = bool(organization.suspension_reason or organization.closes_at)
    text = f"{mail.subject}\n{mail.body}"
    claims_stop = re.search(r"This organization is (suspended|being closed|closed)", text)
    if is_stopped:
        denies_stop = r"keep (running|working)|no cluster is stopped|unless it pays|no longer suspended"
        assert not re.search(denies_stop, text), text
        assert claims_stop or not ABOUT_DEBT.search(mail.subject), text
    else:
        assert not claims_stop, text
    if "were deleted" in text:
        clusters = Cluster.objects.filter(organization=organization, drill_of=None)
        assert not clusters.exclude(lifecycle="deleted").exists(), text
    is_purged = Closure.objects.filter(organization=organization).exclude(state="scheduled").exists()
    if ABOUT_DEBT.search(mail.subject) and "is not restricted," not in text and not is_purged:
        assert "The next step is" in text, text
    assert "tell an operator" not in text
