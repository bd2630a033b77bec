"""Names that other programs or stored data depend on, which a rename in the code must not change."""

import re
from enum import StrEnum
from pathlib import Path

from drf_spectacular.generators import SchemaGenerator
from flowplane_engine.core.records.freeze import FROZEN_REASON

from common.errors import ControlPlaneError
from provisioning.domain import enums, spec
from provisioning.services import orphans
from provisioning.services.maintenance.waves.members import UNOBSERVED

ROOT = Path(__file__).parents[2]
PINNED = Path(__file__).with_name("external_names.txt")
APPS = ("tenants", "billing", "provisioning")
LITERALS = {
    "annotation": r'"(flowplane\.dev/[\w-]+)"',
    "audit": r'action="(\w+\.[\w.]+)"',
    "metric": r'(?:MetricFamily|Histogram)\(\s*"(flowplane_\w+)"',
}


def error_codes(error):
    yield error.code
    for subclass in error.__subclasses__():
        yield from error_codes(subclass)


def current_names():
    """Yield each external name with its group."""
    document = SchemaGenerator().get_schema(public=True)
    for path in document["paths"].values():
        yield from (("operation", operation["operationId"]) for operation in path.values())
    for name, schema in document["components"]["schemas"].items():
        yield from ((f"schema.{name}", field) for field in schema.get("properties", ()))
    yield from (("error", code) for code in error_codes(ControlPlaneError))
    for enum in (*vars(spec).values(), *vars(enums).values()):
        if isinstance(enum, type) and issubclass(enum, StrEnum):
            yield from (("enum", member.value) for member in enum)
    source = "".join(path.read_text() for package in (*APPS, "config") for path in (ROOT / package).rglob("*.py"))
    for group, pattern in LITERALS.items():
        yield from ((group, name) for name in re.findall(pattern, source))


def test_every_pinned_name_still_exists():
    lines = [line.split() for line in PINNED.read_text().splitlines() if not line.startswith("#")]
    pinned = {(group, name) for group, *names in lines for name in names}
    assert pinned - set(current_names()) == set()


def test_the_texts_that_release_0_3_0_stored_or_sent_as_markers_are_unchanged():
    assert FROZEN_REASON == "The cluster is moving, and nothing was done. Try again soon."
    assert UNOBSERVED == "Its state is not known."
    assert orphans.FOUND_REASON == "These resources were found in the region but belong to no known cluster."
    assert orphans.IN_STORE == "Backups in the region's store."
