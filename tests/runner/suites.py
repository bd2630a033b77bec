"""The test suites: which tests each one has, and which files cannot change its result."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

# Patterns as in .gitignore. Every file that no pattern matches counts, so a new file makes every suite run.
# Most pages of the manual count, because tests run their examples.
IRRELEVANT_TO_ALL = (
    *(
        "/CHANGELOG.md",
        "/CONTRIBUTING.md",
        "/SECURITY.md",
        "/docs/adr/",
        "/docs/admin/performance.md",
        "/docs/develop/testing.md",
    ),
    *("/.github/", "/.git-blame-ignore-revs", "/.pre-commit-config.yaml"),
)
# The wheel contains it.
README = "/README.md"
# These behave the same in a pod: an import contract keeps files, sockets and clocks from them.
PURE_ENGINE = tuple(f"/engine/flowplane_engine/{name}/" for name in ("bpmn", "core", "dmn", "feel"))


@dataclass(frozen=True)
class Suite:
    """The tests with the marker `name`."""

    name: str
    covers: str
    irrelevant: tuple[str, ...] = ()


QUICK = Suite("quick", "every test without a suite's marker")
KUBERNETES = Suite("kubernetes", "charts and engines in pods; needs root", (README, "/client/", *PURE_ENGINE))
# A test with several markers belongs to the last of them.
FURTHER = (
    Suite("product", "longer journeys, the wheel, and every route and generated case"),
    Suite("faults", "kills, damage and outages of nodes, clusters and workers", (README,)),
    Suite("servers", "Kafka, OpenSearch, Stripe and other outside servers and tools", (README,)),
    Suite("browser", "the console in Chromium", (README,)),
    KUBERNETES,
)
SUITES = (QUICK, *FURTHER)


def select(suites: Sequence[Suite]) -> str:
    """Return pytest's marker expression for these suites. Each test is in exactly one suite, or marked `chaos`."""

    def select_one(suite: Suite) -> str:
        later = [f"not {other.name}" for other in SUITES[SUITES.index(suite) + 1 :]]
        return " and ".join([*([] if suite is QUICK else [suite.name]), *later, "not chaos"])

    return " or ".join(f"({select_one(suite)})" for suite in suites)
