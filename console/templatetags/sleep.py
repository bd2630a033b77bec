"""Template tags for clusters that sleep."""

from __future__ import annotations

from django import template

from provisioning.selectors import sleep

register = template.Library()
register.simple_tag(sleep.find_sleep)
register.simple_tag(sleep.find_calendar)
register.filter(sleep.is_calendar_active)
