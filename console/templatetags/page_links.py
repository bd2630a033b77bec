"""Links the pages that a service's message names, so that a refusal leads to its remedy."""

from __future__ import annotations

from django import template
from django.urls import reverse
from django.utils.html import conditional_escape, format_html
from django.utils.safestring import SafeString, mark_safe

register = template.Library()

_PAGES = {"Plan": "plan", "Payment": "billing_payment", "Billing details": "billing_details", "Invoices": "invoices"}


@register.simple_tag(takes_context=True)
def with_page_links(context: template.Context, message: object) -> SafeString:
    """Return a message as HTML, in which words such as `page “Plan”` are a link within the same organization.

    The context's `page_urls` replace those pages' addresses, so that a form can make them lead back to itself.
    """
    html = str(conditional_escape(str(message)))
    for title, url_name in _PAGES.items():
        words = f"page “{title}”"
        if words in html and (frame := context.get("frame")) and frame.actor.organization_id:
            url = reverse(f"console:{url_name}", query={"organization": frame.actor.organization_id})
            url = (context.get("page_urls") or {}).get(url_name, url)
            html = html.replace(words, format_html('page “<a href="{}">{}</a>”', url, title))
    safe = mark_safe(html)  # noqa: S308 - escaped above
    # A note lays out its children side by side.
    return format_html("<span>{}</span>", safe) if "<a " in html else safe
