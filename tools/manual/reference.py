"""The list of generated pages."""

from __future__ import annotations

from pathlib import Path

from tools.manual import (
    alerts,
    camunda7_differences,
    camunda7_routes,
    changelog,
    charts,
    client,
    engine,
    engine_releases,
    engine_routes,
    errors,
    feel,
    limits,
    operations,
    periodic_jobs,
    rest,
    roles,
    settings,
)

NOTICE = "<!-- Generated from the code by `make docs`. Do not edit. -->"
PAGES = {
    "alerts.md": alerts.describe_alerts,
    "bpmn.md": engine.describe_elements,
    "camunda7-differences.md": camunda7_differences.describe_differences,
    "camunda7-routes.md": camunda7_routes.describe_routes,
    "cli.md": client.describe_commands,
    "engine-options.md": engine.describe_options,
    "engine-releases.md": engine_releases.describe_releases,
    "engine-routes.md": engine_routes.describe_routes,
    "errors.md": errors.describe_errors,
    "feel.md": feel.describe_functions,
    "limits.md": limits.describe_limits,
    "operations.md": operations.describe_operations,
    "periodic-jobs.md": periodic_jobs.describe_jobs,
    "rest-api.md": rest.describe_routes,
    "rest-schemas.md": rest.describe_schemas,
    "roles.md": roles.describe_roles,
    "settings.md": settings.describe_settings,
}


def find_outdated(root: Path) -> dict[Path, str]:
    """Return the right text of each generated file that is missing from the checkout, or differs."""
    folder = root / "docs" / "reference"
    texts = {folder / name: "\n\n".join(filter(None, [NOTICE, *describe()])) + "\n" for name, describe in PAGES.items()}
    texts[root / client.OPERATIONS_FILE] = client.describe_operations()
    texts[root / "CHANGELOG.md"] = changelog.write_changelog(root)
    texts |= charts.draw_charts(root / "docs" / "admin" / "performance.md")
    return {path: text for path, text in texts.items() if not path.exists() or path.read_text("utf-8") != text}
