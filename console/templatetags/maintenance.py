"""Template tags for a cluster's maintenance."""

from __future__ import annotations

from django import template

from provisioning.selectors import maintenance

register = template.Library()
register.simple_tag(maintenance.list_pending)
