"""The requests and responses about a monitor's model."""

from datetime import datetime
from typing import Annotated, NotRequired, TypedDict

import msgspec

from flowplane_engine.protocol.types import Input, Tagged, about


class MonitorModel(Input, kw_only=True):
    """A BPMN file."""

    content_base64: str
    file_name: Annotated[str, msgspec.Meta(max_length=255), about("Shown beside the comparison.")] | None = None


class Model(TypedDict):
    """The model that a monitor is compared with."""

    name: str
    file_name: str | None
    element_count: int
    stored_at: datetime


class StoredModel(Tagged):
    """A monitor's model."""

    model: Model


class DeviatingVariant(TypedDict):
    """A variant that has a deviation."""

    id: str
    case_count: int
    activities: list[str]


class Deviation(TypedDict):
    """An element that is skipped, or an activity that is unexpected."""

    kind: str
    name: str
    element: str | None
    activity: str | None
    sentence: str
    case_count: int
    variants: list[DeviatingVariant]


class UnknownActivity(TypedDict):
    """An activity that no element stands for."""

    activity: str
    name: str
    case_count: int


class UnseenElement(TypedDict):
    """An element that no activity stands for."""

    element: str
    name: str


class Match(TypedDict):
    """An activity, and the element that stands for it."""

    activity: str
    name: str
    element: str
    element_name: str


class ComparisonResult(TypedDict):
    """How the cases fit the model."""

    computed_at: datetime
    is_current: bool
    case_count: int
    compared_count: int
    partial_count: NotRequired[Annotated[int, about("The cases that are left out because they may lack steps.")]]
    running_count: int
    fitting_count: int
    fitting_share: float | None
    fitness: float | None
    deviations: list[Deviation]
    unknown_activities: list[UnknownActivity]
    unseen_elements: list[UnseenElement]
    matches: list[Match]


class Comparison(TypedDict):
    """A result, or why there is none."""

    state: str
    detail: str | None
    model: Model | None
    result: ComparisonResult | None
