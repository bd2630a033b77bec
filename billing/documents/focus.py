"""A month's charges as the dataset "Cost and Usage" of FOCUS 1.4, the FinOps Foundation's format."""

from __future__ import annotations

from datetime import UTC, datetime
from decimal import Decimal

from billing.documents.download import CSV, Download
from billing.documents.exports import Cell, ExportedMonth, ExportRow
from billing.enums import ChargeKind, Meter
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
    """Return one row for each cluster and charge."""
    shared = _describe_month(month)
    text = month.format_table(_COLUMNS, lambda row: shared | _describe_row(row, month))
    return Download(f"focus-{month.period}.csv", f"{CSV}; charset=utf-8", text.encode())


def _describe_month(month: ExportedMonth) -> _Cells:
    return {
        "BillingAccountId": str(month.organization_id),
        "BillingAccountName": month.buyer_name,
        "BillingCurrency": month.currency,
        "BillingPeriodStart": _format_time(month.period.since),
        "BillingPeriodEnd": _format_time(month.period.until),
        "InvoiceId": month.invoice_number,
        **dict.fromkeys(("InvoiceIssuerName", "ServiceProviderName", "HostProviderName"), month.seller_name),
        "ServiceName": "Flowplane",
        "ServiceCategory": "Integration",
        "ServiceSubcategory": "Workflow Orchestration",
    }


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
        **dict.fromkeys(("ListCost", "ContractedCost", "EffectiveCost", "BilledCost"), cost),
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
