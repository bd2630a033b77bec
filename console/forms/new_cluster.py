"""The form for a new cluster, which may be a copy."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from django import forms
from django.core.exceptions import NON_FIELD_ERRORS

from console.forms.names import name_field
from console.forms.sizes import SizeWidget, size_choices
from console.forms.tags import TagsField
from console.labels import (
    STAGE_LABELS,
)
from provisioning import policy
from provisioning.domain.enums import Stage
from provisioning.domain.layouts import DataLayout, backup_numbers, fits_cells
from provisioning.domain.releases import Feature, supports, version_order
from provisioning.domain.sleep import explain_inability
from provisioning.domain.spec import ClusterRequest
from provisioning.selectors import BackupDetail, PointInTime, downgrades_of, revives_erased_data
from tenants.naming import MAX_NAME_LENGTH


@dataclass(frozen=True, slots=True)
class CopySource:
    """The data that a new cluster starts with. `hidden` has the form fields that name it."""

    cluster: Any
    release: str
    layout: DataLayout
    hidden: dict[str, Any]

    @classmethod
    def of(cls, origin: BackupDetail | PointInTime) -> CopySource:
        """Describe a backup or a point in time."""
        if isinstance(origin, BackupDetail):
            row = origin.row
            return cls(row.cluster, row.release_id, row.layout, {"from_backup": row.pk})
        cluster = origin.source.row
        hidden = {"from_cluster": cluster.pk, "as_of": policy.format_instant(origin.as_of)}
        numbers = backup_numbers(cluster.size, origin.partitions)
        layout = replace(cluster.layout, partitions=numbers["partitions"], cells=numbers["cells"])
        return cls(cluster, origin.release, layout, hidden)


class ClusterForm(forms.Form):
    """A new cluster. Choices come from the catalogue, limited to compatible ones when it is a copy."""

    name = name_field(placeholder="orders")
    stage = forms.ChoiceField(widget=forms.RadioSelect, choices=list(STAGE_LABELS.items()), initial="dev")
    plan_type = forms.ChoiceField(label="Size", widget=SizeWidget)
    release = forms.ChoiceField(label="Engine release", help_text="")
    region = forms.ChoiceField(required=False)
    sleeps_when_unused = forms.BooleanField(
        label="Sleep when unused",
        required=False,
        initial=True,
        help_text="For a development cluster with one node. The first call after a sleep waits for some seconds, and "
        "alerts about unusual waits come later.",
    )
    tags = TagsField()
    runs_sample = forms.BooleanField(label="Start with the sample shop", required=False)
    from_backup = forms.UUIDField(required=False, widget=forms.HiddenInput)
    from_cluster = forms.UUIDField(required=False, widget=forms.HiddenInput)
    as_of = forms.CharField(required=False, widget=forms.HiddenInput)

    def __init__(self, *args: Any, catalogue: Any, source: CopySource | None = None, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        compatible = _SourceFilter(source)
        self._nodes = {size.slug: size.nodes for size in catalogue.sizes}
        self._set_choices("region", _region_choices(list(filter(compatible.region, catalogue.regions))))
        self._set_choices("plan_type", size_choices(filter(compatible.size, catalogue.sizes)))
        self._set_choices("release", list(_release_choices(catalogue.channels, compatible)))
        if source and source.cluster.required_labels:
            self.fields["region"].help_text = f"The original requires {', '.join(source.cluster.required_labels)}."
        wanted = compatible.initial | dict(self.initial)
        self.initial = {}
        for name, value in wanted.items():
            options = [option for option, _ in getattr(self.fields[name], "choices", ())]
            if value in options or not options:
                self.initial[name] = value

    def read_values(self) -> dict[str, Any]:
        """Return the submitted values, or else those that a browser would submit unchanged."""
        return {field.name: value for field in self if (value := field.value()) is not None}

    def to_request(self) -> ClusterRequest:
        """Build the cluster request from validated data."""
        data = self.cleaned_data
        channel, release = data["release"].split("/")
        # An empty value means any region. A value with an equals sign is a region label.
        region, label = ("", data["region"]) if "=" in data["region"] else (data["region"], "")
        can_sleep = data["stage"] == Stage.DEV and not explain_inability(release, self._nodes[data["plan_type"]])
        return ClusterRequest(
            data["name"],
            data["stage"],
            region,
            data["plan_type"],
            channel,
            release,
            data["from_backup"],
            labels=(label,) if label else (),
            tags=tuple((data["tags"] or {}).items()),
            is_protected=data["stage"] == Stage.PROD,
            sleeps_when_unused=data["sleeps_when_unused"] and can_sleep,
            alerts_creator=data["stage"] == Stage.PROD,
        )

    @property
    def size(self) -> forms.BoundField:
        """The field for the size, which has the REST API's name."""
        return self["plan_type"]

    @property
    def options_summary(self) -> str:
        """What the folded options say."""
        parts = [self._find_label("stage"), self._find_label("region")]
        if self["release"].value():
            parts.append(f"release {str(self['release'].value()).partition('/')[2]}")
        return ", ".join(filter(None, parts))

    @property
    def has_option_errors(self) -> bool:
        """Whether a field among the folded options has an error."""
        return bool(self.errors.keys() - {"name", "plan_type", NON_FIELD_ERRORS})

    @property
    def lacks_choice(self) -> bool:
        """Whether region, size or release has no available option."""
        names = ("region", "plan_type", "release")
        return not all(getattr(self.fields[name], "choices", ()) for name in names)

    def _find_label(self, name: str) -> str:
        choices: dict[str, str] = dict(getattr(self.fields[name], "choices", ()))
        return choices.get(self[name].value() or "", "")

    def _set_choices(self, name: str, choices: list[tuple[str, str]]) -> None:
        field = self.fields[name]
        assert isinstance(field, forms.ChoiceField)
        field.choices = choices
        field.initial = field.initial or (choices[0][0] if choices else None)


class _SourceFilter:
    """Selects the sizes and releases that are compatible with a copy's data. Without any, all available ones match."""

    def __init__(self, source: CopySource | None) -> None:
        self._source = source
        self._downgrades = downgrades_of(source.release) if source else []
        self._must_erase = source is not None and revives_erased_data(source.cluster, source.release)

    @property
    def initial(self) -> dict[str, Any]:
        if self._source is None:
            return {}
        original = self._source.cluster
        return {
            "name": f"{original.name[: MAX_NAME_LENGTH - 5]} copy",
            "stage": original.stage,
            "plan_type": original.size_id,
            "release": f"{original.channel_id}/{self._source.release}",
            "region": original.region_id,
            **self._source.hidden,
        }

    def region(self, region: Any) -> bool:
        return self._source is None or set(self._source.cluster.required_labels) <= set(region.labels)

    def size(self, size: Any) -> bool:
        return self._source is None or fits_cells(self._source.layout, size.partitions, size.cells)

    def release(self, release: Any) -> bool:
        if self._must_erase and not supports(release.version, Feature.ERASURES):
            return False
        if self._source is None or release.version in self._downgrades:
            return bool(release.is_offered)
        return release.is_offered and self._source.release in (release.version, *release.upgrades_from)

    def note(self, release: Any) -> str:
        if self._source is None or release.version == self._source.release:
            return ""
        return ", to test the downgrade" if release.version in self._downgrades else ", to test the upgrade"


def _region_choices(regions: Sequence[Any]) -> list[tuple[str, str]]:
    """Return the region choices. With several regions, also offer automatic placement and placement by label."""
    named = [(row.slug, f"{row.name}{_region_notice(row)}") for row in regions]
    if len(regions) < 2:
        return named
    labels = sorted({label for row in regions for label in row.labels})
    return [("", "Automatic (most free capacity)"), *((label, f"Any region with {label}") for label in labels), *named]


def _region_notice(region: Any) -> str:
    if region.maintenance_since is not None:
        return " (in maintenance: creation is queued)"
    return " (unreachable: creation is queued)" if region.unreachable_since is not None else ""


def _release_choices(channels: Iterable[Any], compatible: _SourceFilter) -> Iterable[tuple[str, str]]:
    """Yield channel and release as one choice: each channel's default first, then newest to oldest."""
    for position, channel in enumerate(channels):
        default = channel.default_release_id
        releases = filter(compatible.release, channel.releases.all())
        for release in sorted(
            releases, key=lambda row: (row.version == default, version_order(row.version)), reverse=True
        ):
            note = compatible.note(release)
            if position == 0 and release.version == default:
                note = f" (default){note}"
            elif version_order(release.version) < version_order(default):
                note = f" (older){note}"
            yield f"{channel.slug}/{release.version}", f"{channel.name}: {release.version}{note}"
