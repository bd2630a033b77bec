"""What the migration page shows: both versions' diagrams, the mappings, and what the instances would keep."""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

from console.workflows.diagrams.picture import ElementMark, Picture, draw_picture
from console.workflows.diagrams.shapes import is_step
from console.workflows.page import Json, ViewPage
from console.workflows.repairs.repair_forms import MigrateForm


class VersionDiagram(NamedTuple):
    """One side of a migration. `labels` has all that can be mapped, by id."""

    title: str
    diagram: Json
    picture: Picture | None
    labels: dict[str, str]

    def list_options(self) -> list[tuple[str, str]]:
        """Return the labels as pairs. In a template, an element with the id "items" would hide that method."""
        return list(self.labels.items())


def review_migration(page: ViewPage, form: MigrateForm, selection: Json, instance: Json | None) -> Json:
    """Try the form's migration, and return the page's context. It is empty until a version is chosen."""
    action = form.to_members()
    if "definition_key" not in action:
        return {}
    form.remember(previewed_version=action["definition_key"])
    body = {"action": {"type": "migrate", **action}, "dry_run": True, **selection}
    preview = page.accept(page.change("start_repair", body=body))
    # Engines before 1.8.0 only name some of the instances.
    checked = preview.get("migration", {})
    named = [instance] if instance else preview["samples"]
    examples = checked.get("sources", named)
    source_key = next((it["definition_key"] for it in examples if it["definition_key"] != action["definition_key"]), "")
    context = {"checked": checked, "renewed": action.get("renew", [])}
    if not source_key:
        return context
    noticed = {it["element_id"] for it in checked.get("notices", ())}
    mappings = action.get("elements", {})
    titles = form.version_titles | {it["definition_key"]: f"Version {it['version']}" for it in named}
    source_marks, target_marks = _mark_elements(checked, mappings)
    source = _draw(page, source_key, titles, source_marks, instance["elements"] if instance else None)
    target = _draw(page, action["definition_key"], titles, target_marks, None)
    return context | {
        "source": source,
        "target": target,
        "sources": [it | {"title": titles.get(it["definition_key"])} for it in checked.get("sources", ())],
        "mappings": [(old, source.labels.get(old, old), target.labels.get(new, new)) for old, new in mappings.items()],
        "other_renewals": [it for it in context["renewed"] if it not in noticed],
    }


def _mark_elements(checked: Json, mappings: dict[str, str]) -> tuple[dict[str, ElementMark], dict[str, ElementMark]]:
    """Return the marks of the source and of the target. A notice hides a mapping, and that a change."""
    source: dict[str, ElementMark] = {}
    target: dict[str, ElementMark] = {}
    for change in checked.get("changes", ()):
        if change["change"] == "removed":
            source[change["element_id"]] = ElementMark("error", "The target version has nothing with this ID.")
        else:
            target[change["element_id"]] = ElementMark(change["change"])
    for old, new in mappings.items():
        source[old] = ElementMark("selected", f"Mapped to {new}")
        target[new] = ElementMark("selected", f"Mapped from {old}")
    for notice in checked.get("notices", ()):
        source[notice["element_id"]] = ElementMark("warning", notice["message"])
    return source, target


def _draw(
    page: ViewPage, key: str, titles: dict[str, str], marks: dict[str, ElementMark], counts: Json | None
) -> VersionDiagram:
    diagram = page.query_part("definitions", key, "diagram")
    labels = _label_parts(diagram)
    picture = draw_picture(diagram, counts, marks=marks, links=dict.fromkeys(labels, "#new-mapping"))
    return VersionDiagram(titles.get(key, "Current version"), diagram, picture, labels)


def _label_parts(diagram: Json) -> dict[str, str]:
    steps = [shape for shape in diagram.get("shapes", ()) if is_step(shape)]
    uses = Counter(step["name"] for step in steps)
    labels = {}
    for step in steps:
        name = step["name"] or step["id"]
        labels[step["id"]] = f"{name} ({step['id']})" if uses[name] > 1 else name
        labels |= {hidden_id: f"{hidden_id} in {name}" for hidden_id in step["hidden_ids"]}
    flows = (edge for edge in diagram.get("edges", ()) if edge["kind"] == "sequenceFlow")
    return labels | {flow["id"]: f"Sequence flow {flow['id']}" for flow in flows}
