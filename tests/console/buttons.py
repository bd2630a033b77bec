"""Helpers to compare the buttons of a page with the refusals of the services."""

import re
from html import unescape

from django.db import transaction

from common.errors import ControlPlaneError


def refusal_of(service):
    with transaction.atomic():
        try:
            service()
        except ControlPlaneError as error:
            return error.message
        finally:
            transaction.set_rollback(True)
    return ""


def shown_buttons(html):
    """Return each button's label, and the text that describes it if it is disabled."""
    shown = {}
    for attributes, label in re.findall(r'<(?:a|button) class="button[^"]*"( id="[^>]*)>([^<]+)</', html):
        reason = re.search(r' disabled aria-describedby="([^"]+)"', attributes)
        shown[label] = unescape(re.search(f'id="{reason[1]}">.*</span> (.*)</p>', html)[1]) if reason else ""
    return shown
