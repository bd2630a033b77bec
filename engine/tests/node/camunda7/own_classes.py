"""An object of a class that the tests' Camunda 7 has, and values of its fields' classes."""

import json

from tests.node.camunda7.client import AS_JSON, typed

ORDER_CLASS = "camunda7.Server$Order"
REFERENCE = "00000000-0000-0001-0000-000000000002"
DUE_MS = 1_893_484_800_000
ORDER = {
    "id": 7,
    "count": 3,
    "shelf": 2,
    "reference": REFERENCE,
    # Jackson writes a Date as a number by default, and Camunda's Java client writes it as a text.
    "due": DUE_MS,
    "paid": "2030-01-01T09:00:00.000+0100",
    "price": 19.99,
    "share": 0.1,
    "ids": [7, 8],
    "tags": ["b", "a"],
    "names": {"7": "Ada"},
    "notes": {REFERENCE: "late"},
    "parts": [{"id": 8}],
}


def java(class_name, value):
    return typed("Object", json.dumps(value), objectTypeName=class_name, **AS_JSON)


def list_of(class_name, *items):
    return java(f"java.util.ArrayList<{class_name}>", items)


GIVEN = {
    "order": java(ORDER_CLASS, ORDER),
    "orders": list_of(ORDER_CLASS, ORDER),
    "seven": typed("Long", 7),
    "day": typed("Date", "2030-01-01T08:00:00.000+0000"),
    "later": typed("Date", "2030-01-01T08:30:00.000+0000"),
    "uuid": java("java.util.UUID", REFERENCE),
    "longs": list_of("java.lang.Long", 7, 8),
    "integers": list_of("java.lang.Integer", 3),
    "shorts": list_of("java.lang.Short", 2),
    "uuids": list_of("java.util.UUID", REFERENCE),
    "days": list_of("java.util.Date", "2030-01-01T08:00:00.000+0000"),
    "prices": list_of("java.math.BigDecimal", 19.99),
    "shares": list_of("java.lang.Float", 0.1),
    "labels": java("java.util.HashSet<java.lang.String>", ["a", "b"]),
    "byId": java("java.util.HashMap<java.lang.Long,java.lang.String>", {"7": "Ada"}),
}
