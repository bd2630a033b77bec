"""Writes a message for people as Slack, Teams and PagerDuty take it. Its texts never become markup or mentions."""

from __future__ import annotations

import html
import json
import re
from typing import Any, Final, Literal, NamedTuple

SERVICES: Final = {"slack": "Slack", "teams": "Microsoft Teams", "pagerduty": "PagerDuty"}
PAGERDUTY_URL: Final = "https://events.pagerduty.com/v2/enqueue"
PAGERDUTY_EU_URL: Final = "https://events.eu.pagerduty.com/v2/enqueue"
TEST: Final = "webhook.test"
# This message resolves the incident of a test. Unlike the test, it is retried until it arrives.
TEST_ENDED: Final = "webhook.test_ended"

_LINK_TEXT: Final = "Open in Flowplane"
# The limits count UTF-8 bytes, so that they hold however a service counts. Teams takes 28 KB in all.
_SLACK_HEADER_BYTES: Final = 150
_TITLE_BYTES: Final = 500
_FACT_BYTES: Final = 250
_TEXT_BYTES: Final = 2500
# Control characters, and those that reverse the text around them.
_UNPRINTABLE: Final = re.compile(r"[\x00-\x09\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")


class Notice(NamedTuple):
    """What has happened.

    Attributes:
        key: the same when a problem opens and when it is resolved.
        source: who reports it.
        time: in RFC 3339.
        link: a page of the console, if there is one.
    """

    state: Literal["problem", "resolved", "info"]
    key: str
    title: str
    source: str
    time: str
    link: str = ""
    text: str = ""
    facts: tuple[tuple[str, str], ...] = ()


def describe_test(message_type: str, webhook_id: str, source: str, time: str, link: str) -> Notice:
    """Return the notice for `TEST` or `TEST_ENDED`."""
    key = name_test(webhook_id)
    title = "Test from Flowplane"
    return Notice("info" if message_type == TEST else "resolved", key, title, source, time, link, "Nothing is wrong.")


def name_test(webhook_id: str) -> str:
    """Return the key of a webhook's tests."""
    return f"flowplane/test/{webhook_id}"


def describe_end(key: str) -> Notice:
    """Return the notice that only resolves an incident at PagerDuty."""
    return Notice("resolved", key, "", "", "")


def clean_routing_key(text: str) -> str:
    """Return PagerDuty's key without what is pasted around it. Raises `ValueError`, which does not repeat it."""
    if not (found := re.fullmatch(r"\W*([0-9A-Za-z]{32})\W*", text)):
        raise ValueError("PagerDuty needs a routing key: the 32 characters of an Events API v2 integration's key.")
    return found[1]


def complete_pagerduty_url(url: str) -> str:
    """Return where events go. PagerDuty's pages also show the bare host, and the paths of its other APIs."""
    found = re.fullmatch(r"https://events\.(?P<eu>eu\.)?pagerduty\.com(/.*)?", url, re.IGNORECASE)
    if not found:
        return url
    if found["eu"]:
        return PAGERDUTY_EU_URL
    return PAGERDUTY_URL


def encode_notice(service: str, notice: Notice, routing_key: str = "") -> bytes:
    """Return the body of a request to one of the `SERVICES`."""
    notice = notice._replace(
        title=_fit_line(notice.title, _TITLE_BYTES) or "Problem",
        source=_fit_line(notice.source, _FACT_BYTES) or "Flowplane",
        text=_fit(notice.text, _TEXT_BYTES),
        facts=tuple((name, _fit_line(value, _FACT_BYTES)) for name, value in notice.facts if value),
    )
    if service == "pagerduty":
        body = _write_event(notice, routing_key)
    else:
        body = {"slack": _write_blocks, "teams": _write_card}[service](notice)
    return json.dumps(body, ensure_ascii=False).encode()


def _fit(text: str, max_bytes: int) -> str:
    content = _UNPRINTABLE.sub(" ", text).strip().encode(errors="replace")
    if len(content) <= max_bytes:
        return content.decode()
    return content[: max_bytes - len("…".encode())].decode(errors="ignore") + "…"


def _fit_line(text: str, max_bytes: int) -> str:
    return _fit(" ".join(text.split()), max_bytes)


def _list_facts(notice: Notice) -> list[str]:
    return [f"{name}: {value}" for name, value in (("From", notice.source), *notice.facts)]


def _write_blocks(notice: Notice) -> dict[str, Any]:
    def plain(text: str) -> dict[str, Any]:
        return {"type": "plain_text", "text": text, "emoji": False}

    blocks: list[dict[str, Any]] = [{"type": "header", "text": plain(_fit(notice.title, _SLACK_HEADER_BYTES))}]
    if notice.text:
        blocks.append({"type": "section", "text": plain(notice.text)})
    blocks.append({"type": "section", "fields": [plain(fact) for fact in _list_facts(notice)]})
    if notice.link:
        # A button would need an app that responds to its click.
        link = f"<{html.escape(notice.link, quote=False)}|{_LINK_TEXT}>"
        blocks.append({"type": "section", "text": {"type": "mrkdwn", "text": link, "verbatim": True}})
    # Only notifications show `text`. Slack reads <!channel> there even without mrkdwn.
    text = html.escape(notice.title, quote=False)
    return {"text": text, "mrkdwn": False, "unfurl_links": False, "unfurl_media": False, "blocks": blocks}


def _write_card(notice: Notice) -> dict[str, Any]:
    def plain(text: str, **style: object) -> dict[str, Any]:
        # TextBlock and FactSet read Markdown. TextRun reads only {{DATE(…)}} and {{TIME(…)}}.
        run = {"type": "TextRun", "text": re.sub(r"\{\{(?=DATE|TIME)", "{{ ", text), **style}
        return {"type": "RichTextBlock", "inlines": [run]}

    color = {"problem": "Attention", "resolved": "Good", "info": "Default"}[notice.state]
    card = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.4",
        "body": [
            plain(notice.title, weight="Bolder", size="Medium", color=color),
            *([plain(notice.text)] if notice.text else []),
            *(plain(fact, isSubtle=True) | {"spacing": "Small"} for fact in _list_facts(notice)),
        ],
        "actions": [{"type": "Action.OpenUrl", "title": _LINK_TEXT, "url": notice.link}] if notice.link else [],
    }
    attachment = {"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": None, "content": card}
    return {"type": "message", "attachments": [attachment]}


def _write_event(notice: Notice, routing_key: str) -> dict[str, Any]:
    event = {"routing_key": routing_key, "dedup_key": notice.key}
    if notice.state == "resolved":
        return {**event, "event_action": "resolve"}
    payload = {
        "summary": notice.title,
        "source": notice.source,
        "severity": "error" if notice.state == "problem" else "info",
        "timestamp": notice.time,
        "custom_details": dict(notice.facts) | ({"Details": notice.text} if notice.text else {}),
    }
    links = []
    if notice.link:
        links = [{"href": notice.link, "text": _LINK_TEXT}]
    return {**event, "event_action": "trigger", "payload": payload, "links": links}
