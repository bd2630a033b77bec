"""What each engine release has, from the table of releases."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from provisioning.domain.releases import RELEASES
from tools.manual.markup import table


def describe_releases() -> Iterator[str]:
    """Yield the page of engine releases, the newest first."""
    yield "# Engine releases"
    yield (
        "Each cluster runs one release of the engine. This page says between which releases a cluster can change, and "
        "from which release on Flowplane offers a feature. [Another page](releases.md) has the faults of earlier "
        "releases, and what they lack in models and in the clients' API."
    )
    yield "## Upgrades and downgrades"
    yield (
        "[An upgrade](../run/changing-a-cluster.md#upgrade) restarts one node at a time if the two releases can run "
        "beside each other. [A downgrade](../run/changing-a-cluster.md#downgrade) needs a release with the same "
        "[data format](releases.md#data-formats)."
    )
    yield table(
        ("release", "highest data format", "upgrade from", "one node at a time from", "downgrade to"),
        (
            (it.version, str(it.data_format), _span(it.upgrades_from), _span(it.rolls_from), _span(it.downgrades_to))
            for it in reversed(RELEASES)
        ),
    )
    yield "## Data formats"
    yield "[Another page](releases.md#data-formats) says when a node writes each format."
    first_versions = {release.data_format: release.version for release in reversed(RELEASES)}
    yield table(
        ("data format", "first release"), ((str(number), version) for number, version in sorted(first_versions.items()))
    )
    yield "## Features"
    yield "A release has the features of all earlier releases."
    for release in reversed(RELEASES):
        if release.adds:
            yield f"### From {release.version} on"
            yield "\n".join(f"- {feature.value}" for feature in release.adds)


def _span(versions: Sequence[str]) -> str:
    """Return consecutive releases by their first and last."""
    if not versions:
        return "none"
    return versions[0] if len(versions) == 1 else f"{versions[0]} to {versions[-1]}"
