"""Template tags for clusters that sleep."""

from __future__ import annotations

from django import template

from provisioning.domain.sleep import NO_WAKER
from provisioning.selectors import sleep_savings

register = template.Library()
register.filter(sleep_savings.find_end_of_billing)


@register.simple_tag
def no_waker_warning() -> str:
    """Return what a team reads in a region whose clusters only doze."""
    return NO_WAKER
