"""A month's charges as the dataset "Cost and Usage" of FOCUS 1.4, the FinOps Foundation's format."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime
from decimal import Decimal

from billing.documents.download import CSV, Download
from billing.documents.exports import Cell, ExportedMonth, ExportRow
from billing.enums import ChargeKind, Meter
from billing.models import Invoice
from billing.pricing.descriptions import METER_TITLES
from billing.pricing.money import to_decimal
from billing.pricing.usage import UNITS

_Cells = dict[str, Cell]

_COLUMNS = (
    *("BillingAccountId", "BillingAccountName", "BillingCurrency", "BillingPeriodStart", "BillingPeriodEnd"),
    *("InvoiceId", "InvoiceDetailId", "InvoiceIssuerName", "ServiceProviderName", "HostProviderName"),
    *("ServiceName", "ServiceCategory", "ServiceSubcategory"),
    *("ChargeCategory", "ChargeClass", "ChargeFrequency", "ChargeDescription", "ChargePeriodStart", "ChargePeriodEnd"),
    *("ResourceId", "ResourceName", "ResourceType", "RegionId", "RegionName", "ConsumedQuantity", "ConsumedUnit"),
    *("SkuId", "SkuMeter", "SkuPriceId", "SkuPriceDetails", "PricingCategory", "PricingQuantity", "PricingUnit"),
    *("ListUnitPrice", "ContractedUnitPrice", "ListCost", "ContractedCost", "EffectiveCost", "BilledCost"),
)
_SELLER_COLUMNS = ("InvoiceIssuerName", "ServiceProviderName", "HostProviderName")
_COST_COLUMNS = ("ListCost", "ContractedCost", "EffectiveCost", "BilledCost")
# ChargeCategory and ChargeFrequency.
_CLASSIFICATIONS = {
    ChargeKind.USAGE: ("Usage", "Usage-Based"),
    ChargeKind.FEE: ("Purchase", "Recurring"),
    ChargeKind.COMMITMENT: ("Purchase", "Recurring"),
    ChargeKind.DISCOUNT: ("Credit", "Recurring"),
    ChargeKind.COUPON: ("Credit", "Recurring"),
    ChargeKind.TRIAL: ("Credit", "Recurring"),
    ChargeKind.ADJUSTMENT: ("Adjustment", "One-Time"),
}
_UNIT_NAMES = {"hours": "Hours", "GiB-hours": "GiB-Hours", "instances": "Instances"}
_QUANTITY_DECIMALS = 8


def write_focus(month: ExportedMonth) -> Download:
    """Return one row for each cluster and charge, and then those for tax and credit notes."""
    shared = _describe_month(month)
    more = (shared | cells for document in month.documents for cells in _complete_total(document, month))
    text = month.format_table(_COLUMNS, lambda row: shared | _describe_row(row, month), more)
    return Download(f"focus-{month.period}.csv", f"{CSV}; charset=utf-8", text.encode())


def _describe_month(month: ExportedMonth) -> _Cells:
    return {
        "BillingAccountId": str(month.organization_id),
        "BillingAccountName": month.buyer_name,
        "BillingCurrency": month.currency,
        "BillingPeriodStart": _format_time(month.period.since),
        "BillingPeriodEnd": _format_time(month.period.until),
        "InvoiceId": month.invoice_number,
        **dict.fromkeys(_SELLER_COLUMNS, month.seller_name),
        "ServiceName": "Flowplane",
        "ServiceCategory": "Integration",
        "ServiceSubcategory": "Workflow Orchestration",
    }


def _complete_total(document: Invoice, month: ExportedMonth) -> Iterator[_Cells]:
    """Yield what the month's lines lack of a document's total: FOCUS requires that sum for each `InvoiceId`."""
    is_correction = document.credits_id or document.replaces_id

    def describe(category: str, detail: str, description: str, amount: int) -> _Cells:
        return {
            "BillingAccountName": document.buyer["name"],
            "BillingCurrency": document.currency,
            "InvoiceId": document.number,
            "InvoiceDetailId": detail if document.is_final else "",
            **dict.fromkeys(_SELLER_COLUMNS, document.seller["name"]),
            "ChargeCategory": category,
            "ChargeClass": "Correction" if is_correction else "",
            "ChargeFrequency": "One-Time" if is_correction else "Recurring",
            "ChargeDescription": description,
            "ChargePeriodStart": _format_time(document.period.since),
            "ChargePeriodEnd": _format_time(document.period.until),
            **dict.fromkeys(_COST_COLUMNS, to_decimal(amount, document.currency)),
        }

    if is_correction:
        category, sign = ("Credit", -1) if document.credits_id else ("Adjustment", 1)
        for line in document.lines.all():
            yield describe(category, str(line.position), line.description, sign * line.amount)
        if document.tax:
            yield describe("Tax", "tax", str(document.tax_rule), sign * document.tax)
    elif document.tax:
        # FOCUS derives each cost of a tax from the same cost of the taxed rows.
        listed = sum(Decimal(_describe_row(row, month)["ListCost"]) for row in month.list_rows())
        exact: _Cells = dict.fromkeys(("ListCost", "ContractedCost"), listed * document.tax_percent / 100)
        yield describe("Tax", "tax", str(document.tax_rule), document.tax) | exact


def _describe_row(row: ExportRow, month: ExportedMonth) -> _Cells:
    line, cost = row.line, to_decimal(row.amount, month.currency)
    category, frequency = _CLASSIFICATIONS[ChargeKind.USAGE if line.meter else ChargeKind(line.kind)]
    cells: _Cells = {
        "InvoiceDetailId": str(line.position) if month.invoice_number else "",
        "ChargeCategory": category,
        "ChargeClass": "Correction" if line.since < month.period.since else "",
        "ChargeFrequency": frequency,
        "ChargeDescription": line.description,
        "ChargePeriodStart": _format_time(line.since),
        "ChargePeriodEnd": _format_time(row.until),
        **dict.fromkeys(_COST_COLUMNS, cost),
    }
    if line.meter:
        return cells | _describe_usage(row, Meter(line.meter), month.currency)
    if category == "Purchase":
        return cells | _describe_price(row, line.kind, Decimal(1), "Units", cost)
    return cells


def _describe_usage(row: ExportRow, meter: Meter, currency: str) -> _Cells:
    line, unit = row.line, _UNIT_NAMES[UNITS[meter].plural]
    consumed = Decimal(row.quantity) / UNITS[meter].quantity
    cells: _Cells = {
        "ResourceId": row.resource_id,
        "ResourceName": row.resource_name,
        "ResourceType": "Cluster",
        "RegionId": row.region,
        "RegionName": row.region,
        "ConsumedQuantity": round(consumed, _QUANTITY_DECIMALS),
        "ConsumedUnit": unit,
    }
    if line.tier is None:
        return cells
    sku = "/".join(filter(None, (meter, line.size)))
    block = unit if line.per == 1 else f"{line.per} {unit}"
    price = _describe_price(row, sku, consumed / line.per, block, to_decimal(line.price, currency))
    return cells | price | {"SkuMeter": METER_TITLES[meter]}


def _describe_price(row: ExportRow, sku: str, quantity: Decimal, unit: str, price: Decimal) -> _Cells:
    quantity = round(quantity, _QUANTITY_DECIMALS)
    return {
        "SkuId": sku,
        "SkuPriceId": "/".join(filter(None, (sku, row.line.price_book, str(row.line.above)))),
        "PricingCategory": "Standard",
        "PricingQuantity": quantity,
        "PricingUnit": unit,
        **dict.fromkeys(("ListUnitPrice", "ContractedUnitPrice"), price),
        # FOCUS requires the exact product here. Only the billed and the effective cost are rounded.
        **dict.fromkeys(("ListCost", "ContractedCost"), quantity * price),
    }


def _format_time(moment: datetime) -> str:
    return f"{moment.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"
