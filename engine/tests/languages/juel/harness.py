"""Evaluates JUEL on variables of every type."""

import json

from flowplane_engine.languages.feel import Context
from flowplane_engine.languages.juel import JuelExpression, Stored

NOW_MS = 1_706_695_200_000  # 2024-01-31T10:00:00Z
LIST = "Object:java.util.ArrayList"
MAP = "Object:java.util.LinkedHashMap"
ORDER = {"id": "A-1", "count": 2, "price": 2.0, "paid": True, "note": None, "lines": [{"sku": "x"}, {"sku": "y"}]}
VARIABLES = {
    "two": (2, "Integer"),
    "lowest": (-(2**31), "Integer"),
    "small": (7, "Short"),
    "three": (3, "Long"),
    "highest": (2**63 - 1, "Long"),
    "half": (0.5, "Double"),
    "round": (4, "Double"),
    "yes": (True, "Boolean"),
    "no": (False, "Boolean"),
    "nothing": (None, "Null"),
    "name": (" Ada, Straße 12,,", "String"),
    "digits": ("12", "String"),
    "blank": ("", "String"),
    "day": ("2024-01-31T10:00:00.000+0000", "Date"),
    "later": ("2024-02-29T23:59:59.123+0100", "Date"),
    "items": ([2, "a", 0.5, None, 5_000_000_000], LIST),
    "none": ([], LIST),
    "order": (ORDER, MAP),
    "document": (ORDER, "Json"),
    "source": (json.dumps(ORDER), "String"),
}


class MemoryHost:
    """An element with local variables, in a process that has `VARIABLES`."""

    def __init__(self, **variables):
        self.outer = {name: Stored(json.dumps(it[0]).encode(), it[1]) for name, it in (VARIABLES | variables).items()}
        self.local = {}
        self.task = {}

    def get_variable(self, name, *, is_local):
        return (self.local if is_local else self.outer | self.local).get(name)

    def set_variable(self, name, value, *, is_local):
        (self.local if is_local else self.outer)[name] = value

    def remove_variable(self, name, *, is_local):
        (self.local if is_local else self.outer).pop(name, None)

    def get_property(self, owner, name):
        return Stored(f'"{name} of {owner}"'.encode())

    def set_task_property(self, name, value):
        self.task[name] = value


def make_context(host=None, **limits):
    context = Context({}, NOW_MS, **limits)
    context.host = host or MemoryHost()
    return context


def compute(text, host=None, **limits):
    """Return the value of a text, and its type."""
    stored = JuelExpression(text, task_object="task", can_write=True).evaluate_stored(make_context(host, **limits))
    return json.loads(stored.json), stored.type
