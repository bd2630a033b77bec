"""The requests and responses about a monitor's model."""

from datetime import datetime
from typing import Annotated, NotRequired, TypedDict

import msgspec

from flowplane_engine.protocol.types import Input, Tagged, about


class MonitorModel(Input, kw_only=True):
    """A BPMN file."""

    content_base64: Annotated[str, about("The file's bytes, in Base64.")]
    file_name: Annotated[str, msgspec.Meta(max_length=255), about("Shown beside the comparison.")] | None = None


class Model(TypedDict):
    """The model that a monitor is compared with."""

    name: Annotated[str, about("The model's name, for people.")]
    file_name: Annotated[str | None, about("The name that was sent with the file. Null if there was none.")]
    element_count: Annotated[int, about("How many of its elements take part in a comparison.")]
    stored_at: Annotated[datetime, about("When the model was uploaded.")]


class StoredModel(Tagged):
    """A monitor's model."""

    model: Annotated[Model, about("What the monitor's cases are compared with.")]


class DeviatingVariant(TypedDict):
    """A variant that has a deviation."""

    id: Annotated[str, about("Selects its cases as the filter `variant`.")]
    case_count: Annotated[int, about("How many compared cases took this path.")]
    activities: Annotated[list[str], about("The names of its first 50 steps, in order.")]


class Deviation(TypedDict):
    """An element that is skipped, or an activity that is unexpected."""

    kind: Annotated[str, about("`skipped` or `unexpected`.")]
    name: Annotated[str, about("What the element or the activity is called, for people.")]
    element: Annotated[str | None, about("The element's id in the model. Null if the model lacks the activity.")]
    activity: Annotated[str | None, about("The activity's `id` in the monitor. Null if none stands for the element.")]
    sentence: Annotated[str, about("What has happened, for people.")]
    case_count: Annotated[int, about("How many compared cases have this deviation.")]
    variants: Annotated[list[DeviatingVariant], about("Up to five paths that have it, as examples.")]


class UnknownActivity(TypedDict):
    """An activity that no element stands for."""

    activity: Annotated[str, about("The activity's `id` in the monitor.")]
    name: Annotated[str, about("The activity's name, for people.")]
    case_count: Annotated[int, about("How many compared cases have it.")]


class UnseenElement(TypedDict):
    """An element that no activity stands for."""

    element: Annotated[str, about("The element's id in its model.")]
    name: Annotated[str, about("The element's name, for people.")]


class Match(TypedDict):
    """An activity, and the element that stands for it."""

    activity: Annotated[str, about("The activity's `id` in the monitor.")]
    name: Annotated[str, about("The activity's name, for people.")]
    element: Annotated[str, about("The id of the model's element that stands for it.")]
    element_name: Annotated[str, about("The element's name, for people.")]


class ComparisonResult(TypedDict):
    """How the cases fit the model."""

    computed_at: Annotated[datetime, about("When the cases were compared.")]
    is_current: Annotated[bool, about("False if the result may lack the latest cases or steps.")]
    case_count: Annotated[int, about("How many cases the monitor has.")]
    compared_count: Annotated[int, about("How many of them the comparison has covered.")]
    partial_count: NotRequired[Annotated[int, about("The cases that are left out because they may lack steps.")]]
    running_count: Annotated[
        int, about("The compared cases that have not ended, and are judged by their steps so far.")
    ]
    fitting_count: Annotated[int, about("The compared cases without any deviation.")]
    fitting_share: Annotated[
        float | None, about("`fitting_count` divided by `compared_count`. Null if none was compared.")
    ]
    fitness: Annotated[
        float | None, about("From 0 to 1, the share of the steps that fit. Null if no case was compared.")
    ]
    deviations: Annotated[list[Deviation], about("The 100 most frequent ways in which cases differ from the model.")]
    unknown_activities: Annotated[
        list[UnknownActivity], about("What happens in cases, but has no element in the model.")
    ]
    unseen_elements: Annotated[
        list[UnseenElement], about("What the model expects, but has no activity in the monitor.")
    ]
    matches: Annotated[list[Match], about("Which element stands for which activity.")]


class Comparison(TypedDict):
    """A result, or why there is none."""

    state: Annotated[str, about("`ready`, `computing`, `failed`, `no_model` or `not_installed`.")]
    detail: Annotated[str | None, about("Why there is no result, for people. Null if there is one.")]
    model: Annotated[Model | None, about("What the cases are compared with. Null if the monitor has no model.")]
    result: Annotated[ComparisonResult | None, about("How the cases fit. Null unless the state is `ready`.")]
