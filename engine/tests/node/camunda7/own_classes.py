"""Objects of the classes that the tests' Camunda 7 has, and values of their fields' classes."""

import json
from contextlib import contextmanager

from tests.core.camunda7.build import line, node
from tests.node.camunda7.client import AS_JSON, typed

ORDER_CLASS = "camunda7.Server$Order"
REFERENCE = "00000000-0000-0001-0000-000000000002"
DUE_MS = 1_893_484_800_000
ORDER = {
    "id": 7,
    "count": 3,
    "shelf": 2,
    "reference": REFERENCE,
    # Jackson writes a Date as a number by default, and as a text if it has a date format.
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

INVOICE_CLASS = "camunda7.Server$Invoice"
CLASSES = {
    INVOICE_CLASS: {
        "id": "long = 0",
        "count": "int = 0",
        "reference": "UUID = null",
        "due": "java.util.Date = null",
        "price": "BigDecimal",
        "rate": "double = 0",
        "state": f"{INVOICE_CLASS}$State = null",
        "numbers": "long[] = null",
        "tags": "Set<String> = null",
        "reminders": "List<Date> = null",
        "names": "Map<Long, String> = null",
        "parts": f"List<? extends {INVOICE_CLASS}> = null",
        "currency": 'String = "EUR"',
        "attempts": "long=7",
        "remarks": "List<String> = []",
        "address": f"{INVOICE_CLASS}$Address = {{}}",
        "seven": None,
    },
    f"{INVOICE_CLASS}$Address": {"country": 'String = "DE"'},
}
INVOICE = {
    "id": 7,
    "count": 7,
    "reference": REFERENCE,
    "due": DUE_MS,
    "price": 19.99,
    "rate": 19.99,
    "state": "OPEN",
    "numbers": [7, 8],
    "tags": ["a"],
    "reminders": [DUE_MS],
    "names": {"7": "Ada"},
    "parts": [
        {"id": 8, "due": "2030-01-01T09:00:00.000+0100", "price": 100, "count": "3"},
        {"price": 100.10, "count": None},
    ],
}
WITH_INVOICE = GIVEN | {"invoice": java(INVOICE_CLASS, INVOICE), "invoices": list_of(INVOICE_CLASS, INVOICE)}


@contextmanager
def declaring(api, classes=CLASSES):
    """Give a node's cluster the declarations for a while."""
    url = api.url.replace("/engine-rest", "/view/v1/cluster-variables")
    api.post(url, name="JAVA_CLASSES", value=json.dumps(classes))
    try:
        yield
    finally:
        api.post(f"{url}/deletion", name="JAVA_CLASSES")


@contextmanager
def redeclaring(api, classes):
    """Replace the declarations of `declaring` for a while."""
    url = api.url.replace("/engine-rest", "/view/v1/cluster-variables")
    api.post(url, name="JAVA_CLASSES", value=json.dumps(classes))
    try:
        yield
    finally:
        api.post(url, name="JAVA_CLASSES", value=json.dumps(CLASSES))


def deploy(api, name, *elements):
    api.deploy(line(*elements).replace(b'id="process"', f'id="{name}"'.encode()))


def show(expression, *content):
    return node("userTask", "shown", *content, name=f"is ${{{expression}}}")


def read(api, name, *elements, variables=WITH_INVOICE):
    """Return the names of the tasks that a process of these elements reaches."""
    deploy(api, name, *elements)
    instance = api.start(name, variables=variables)
    return [task["name"] for task in api.get("task", processInstanceId=instance)]
