"""Reads the European Central Bank's file of reference rates."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import date
from decimal import Decimal
from http import HTTPStatus

from tenants.outbound import OutboundFailed, send

# Enough for the file with all days since 1999.
_MAX_BYTES = 16 * 2**20
_RATE = re.compile(r"(?=.*[1-9])[0-9]{1,7}(\.[0-9]{1,10})?")


def fetch_rates(url: str) -> dict[date, dict[str, Decimal]]:
    """Return what a euro was worth, by day and currency. Raises `OutboundFailed`."""
    from lxml import etree  # noqa: PLC0415 - few processes need it

    response = send("GET", url, seconds=30, max_bytes=_MAX_BYTES)
    with suppress(etree.XMLSyntaxError, ValueError):
        root = etree.fromstring(response.body, etree.XMLParser(resolve_entities=False))
        days = {
            date.fromisoformat(day.get("time")): {"EUR": Decimal(1)}
            | {it.get("currency"): Decimal(it.get("rate")) for it in day if _RATE.fullmatch(it.get("rate") or "")}
            for day in root.iterfind(".//{*}Cube[@time]")
        }
        if days and response.status == HTTPStatus.OK:
            return days
    raise OutboundFailed(f"ECB_RATES_URL responded with status {response.status} and no rates in XML.")
