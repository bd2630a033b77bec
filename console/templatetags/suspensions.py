"""Template tags for clusters that a schedule or a budget suspends."""

from __future__ import annotations

from django import template

from provisioning.selectors import suspensions

register = template.Library()
register.simple_tag(suspensions.find_suspension)
register.simple_tag(suspensions.find_schedule)
register.filter(suspensions.is_schedule_active)
