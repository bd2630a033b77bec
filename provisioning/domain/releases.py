"""The table of engine releases, and what follows from it: kinds, features, data formats and upgrade paths. Pure.

A row holds from its version up to the next row's. So a patch, a release candidate or a later release that an operator
adds needs no row.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import Enum, auto, unique
from functools import lru_cache
from itertools import pairwise


class EngineKind(Enum):
    """Flowplane's own engine, or one that it ran in the past. The kind changes only with the first number."""

    OWN = auto()
    FORMER = auto()


@unique
class Feature(Enum):
    """What the control plane may use only from a certain release on. For routes, see the view's contract.

    Each value is the feature's line in docs/reference/engine-releases.md.
    """

    REPLICATION = "A cluster can have several nodes and partitions, and restarts its nodes one at a time."
    LOG_ARCHIVE = "A cluster can archive its log, for point-in-time recovery."
    ACTIVITY = "A node reports whether it is in use, which the rule for unused free clusters needs."
    SLEEP = "An unused cluster with a single node can doze and sleep."
    REST = "Clients can use the engine's REST interface."
    VIEW = "A cluster has a history and alerts."
    NODE_LIST = "Teams can list the nodes, and the partitions that they lead."
    ERASURES = "Teams can erase data and set the history's retention, and instances have a `businessId`."
    LIMITS = "Teams can change the engine's limits, and pause a process."
    RESOURCES = "The console can edit, deploy, list and download models."
    ARCHIVE_STATUS = "A node reports whether its log archive is current."
    ENCRYPTED_SETTINGS = "A cluster's settings, such as its webhooks and exports, are replicated and backed up."
    KEPT_HISTORY = (
        "The history and outside events are replicated and backed up, and any node with a log server can keep them."
    )
    STORE_KEY_FILE = "An engine's key for the backup store can be temporary, and reach only its own folder."
    MANUAL_STEPS = "People can start instances and continue their steps in the console."
    GROWTH = "A resize can add partitions, and turn a single node into several nodes with replicas."
    MOVES = "A cluster can move to another region, and can be recovered from a lost region."
    OUTBOUND_PROXY = "The engine can reach other systems through an outbound proxy."
    CONNECTORS = "A cluster runs connectors, and keeps their secrets."
    ALERT_CHANNELS = (
        "Alerts can go to Slack, Teams and PagerDuty, with links to the console. Webhooks can have secret headers."
    )
    SCOPES = "Credentials have scopes, their tokens can be revoked, and the changes that they make are audited."
    CALLER_FILTERS = (
        "A problem in a called process shows on its callers, and matches them in filters and with `include_callers`."
    )
    EMPTY_CELL_CONTINUATION = "A cell without any data can continue from what the other cells know."
    LOSS_DETECTION = "A cluster whose majority has lost its data stops, and waits for a person's decision."
    LINKED_MODELS = (
        "The editor checks a model at once and links drafts, and a version can be deployed to another cluster."
    )
    CAMUNDA7 = "A cluster runs the models of Camunda 7, and serves `/engine-rest`."
    SETTING_SECRETS = "A secret can be marked as a setting, which connectors do not mask."
    IDEMPOTENCY_KEYS = "Routes below `view/` read `Idempotency-Key`, and refuse a used key with another request."
    HTTP_BASIC = "Clients of `/engine-rest` can send a credential's id and secret by HTTP Basic."
    JOB_LIMITS = "A job type can have a limit."
    TASK_QUEUES = "Tasks have comments and drafts, can be postponed, and can be searched and sorted by their columns."
    TASK_SEARCH = "Task lists have filters and columns, and members can get mails about new tasks."
    CALENDAR_MONTHS = "A process's performance can be shown for a calendar month."
    PERFORMANCE = "Every process has a performance page, and instances can be sorted and filtered by their duration."
    VARIABLE_SEARCH = "An instance's variables can be searched by a part of their name."
    FORM_RULES = "The cluster checks a submitted form against the form's rules, and not only the browser does."
    CHECKED_VARIABLES = "A batch operation can compute variables with `expressions`, and refuses a stale change."
    CELLS = "A cluster can have several cells."
    KEPT_EVALUATIONS = (
        "An erasure by business key can leave the direct evaluations of decisions, with `keep_evaluations`."
    )
    DISK_EXPANSION = "A cluster can expand its disk without a restart, and can grow by itself."
    LIVE_REVOCATION = "A revocation needs no restart, and a returning node learns of it from the other nodes."
    REPLICA_REBUILD = "A node with damaged files rebuilds itself from the other nodes."
    CHANGE_LOG = "A cluster has a change log of deployments and settings, and previews warn of undoing later work."
    SOURCE_REWINDS = "A Kafka source can go back to a time, or to the offsets of a restored backup."
    SUSPENSIONS = (
        "Teams can suspend instances, retry jobs early, move timers, and pause a job type or limit it by the minute."
    )
    LOAD_FIGURES = "The page *Speed and load* shows the nodes' load, and names their bottleneck."
    RESTORE_LOSSES = "A restore counts all history and outside events that it could not bring back."
    SEALING_KEY_FILE = "A node takes a new master key while it runs, and reports which keys it needs."
    TREE_TIMERS = (
        "*Move timer* can take a whole tree of instances, and names the called instances that it leaves out. A "
        "resumption counts overdue timers, and can shift them."
    )
    CONNECTION_RESERVE = "A full node still admits the console, and reports the limits that refuse its clients."
    JOB_TYPE_LISTS = "A credential can be limited to job types."
    MONITORS_WITH_CELLS = (
        "A cluster with several cells can have monitors, and a suspended cluster can get a second cell."
    )


@dataclass(frozen=True, slots=True)
class ReleaseEntry:
    """An engine release, the highest data format that it writes, and the features that it adds to earlier ones."""

    version: str
    kind: EngineKind
    data_format: int = 0
    adds: tuple[Feature, ...] = ()

    @property
    def upgrades_from(self) -> list[str]:
        """The releases whose data this one reads: all earlier ones."""
        return [release.version for release in RELEASES if _numbers(release.version) < _numbers(self.version)]

    @property
    def rolls_from(self) -> list[str]:
        """The earlier releases whose nodes can run beside this one's."""
        return [version for version in self.upgrades_from if supports(version, Feature.REPLICATION)]

    @property
    def downgrades_to(self) -> list[str]:
        """The earlier releases that read everything that this one writes."""
        return [version for version in self.upgrades_from if data_format_of(version) == self.data_format]

    @property
    def is_offered(self) -> bool:
        """Whether Flowplane brings its program. Earlier releases stay known, so that their clusters can be adopted."""
        return self.version == CURRENT_RELEASE


# In the order of versions. `manage.py bootstrap` adds a new row's release to the catalogue.
TABLE = (
    ReleaseEntry("1.0.0", EngineKind.OWN, data_format=1),
    ReleaseEntry("1.1.0", EngineKind.OWN, data_format=2, adds=(Feature.REPLICATION,)),
    ReleaseEntry("1.2.0", EngineKind.OWN, data_format=3, adds=(Feature.LOG_ARCHIVE,)),
    ReleaseEntry("1.3.0", EngineKind.OWN, data_format=4, adds=(Feature.REST,)),
    ReleaseEntry("1.4.0", EngineKind.OWN, data_format=4, adds=(Feature.VIEW,)),
    ReleaseEntry("1.5.0", EngineKind.OWN, data_format=4, adds=(Feature.NODE_LIST,)),
    ReleaseEntry("1.6.0", EngineKind.OWN, data_format=4),
    ReleaseEntry(
        "1.7.0",
        EngineKind.OWN,
        data_format=5,
        adds=(
            Feature.LIMITS,
            Feature.RESOURCES,
            Feature.ARCHIVE_STATUS,
            Feature.ENCRYPTED_SETTINGS,
            Feature.KEPT_HISTORY,
            Feature.ERASURES,
            Feature.STORE_KEY_FILE,
            Feature.MANUAL_STEPS,
            Feature.GROWTH,
            Feature.MOVES,
            Feature.OUTBOUND_PROXY,
            Feature.CONNECTORS,
            Feature.ALERT_CHANNELS,
            Feature.SCOPES,
        ),
    ),
    ReleaseEntry(
        "1.8.0",
        EngineKind.OWN,
        data_format=6,
        adds=(
            Feature.CALLER_FILTERS,
            Feature.LOSS_DETECTION,
            Feature.LINKED_MODELS,
            Feature.CAMUNDA7,
            Feature.SETTING_SECRETS,
            Feature.IDEMPOTENCY_KEYS,
            Feature.HTTP_BASIC,
            Feature.JOB_LIMITS,
            Feature.TASK_SEARCH,
            Feature.PERFORMANCE,
            Feature.VARIABLE_SEARCH,
            Feature.FORM_RULES,
            Feature.CHECKED_VARIABLES,
            Feature.CELLS,
        ),
    ),
    ReleaseEntry(
        "1.9.0",
        EngineKind.OWN,
        data_format=7,
        adds=(
            Feature.ACTIVITY,
            Feature.CHANGE_LOG,
            Feature.DISK_EXPANSION,
            Feature.SOURCE_REWINDS,
            Feature.SLEEP,
            Feature.EMPTY_CELL_CONTINUATION,
            Feature.KEPT_EVALUATIONS,
            Feature.TASK_QUEUES,
            Feature.CALENDAR_MONTHS,
            Feature.LIVE_REVOCATION,
            Feature.REPLICA_REBUILD,
            Feature.SUSPENSIONS,
            Feature.LOAD_FIGURES,
            Feature.RESTORE_LOSSES,
            Feature.SEALING_KEY_FILE,
        ),
    ),
    ReleaseEntry(
        "1.10.0",
        EngineKind.OWN,
        data_format=8,
        adds=(Feature.TREE_TIMERS, Feature.CONNECTION_RESERVE, Feature.JOB_TYPE_LISTS, Feature.MONITORS_WITH_CELLS),
    ),
    ReleaseEntry("8.0.0", EngineKind.FORMER),
)
RELEASES = tuple(release for release in TABLE if release.kind is EngineKind.OWN)
CURRENT_RELEASE = RELEASES[-1].version
FIRST_RELEASE_WITH = {feature: release.version for release in RELEASES for feature in release.adds}


def version_order(version: str) -> tuple[list[int], bool, list[str]]:
    """Return a sort key: 1.9.0, 1.10.0-rc2, 1.10.0-rc10, 1.10.0."""
    numbers, _, suffix = version.partition("-")
    parts = [part.zfill(20) if part.isdigit() else part for part in re.split(r"([0-9]+)", suffix)]
    return [int(number) for number in re.findall(r"[0-9]+", numbers)], not suffix, parts


@lru_cache
def _numbers(version: str) -> tuple[int, ...]:
    return tuple(version_order(version)[0])


MANAGED_MAJORS = tuple(
    str(major)
    for release, following in pairwise(TABLE)
    if release.kind is EngineKind.OWN
    for major in range(_numbers(release.version)[0], _numbers(following.version)[0])
)
_MANAGED_PREFIXES = tuple(f"{major}." for major in MANAGED_MAJORS)
# `is_managed` for PostgreSQL. Two of its functions hold a copy, which only a migration can change.
MANAGED_PATTERN = f"^({'|'.join(MANAGED_MAJORS)})[.]"


def is_managed(release: str) -> bool:
    """Return whether this is a release of Flowplane's own engine.

    Every other release (8.x, or one that is not known) is of an engine that Flowplane ran in the past: a former engine.
    Flowplane never starts or changes one. It stops or deletes one only when its owner requests that.
    """
    return release.startswith(_MANAGED_PREFIXES)


def is_at_least(release: str, first: str) -> bool:
    """Return whether this is `first`, a candidate for it, or a later release of Flowplane's own engine."""
    return is_managed(release) and _numbers(release) >= _numbers(first)


def supports(release: str, feature: Feature) -> bool:
    """Return whether this release has the feature. A former engine has none."""
    return is_at_least(release, FIRST_RELEASE_WITH[feature])


def data_format_of(version: str) -> int:
    """Return the highest known data format that a release can write. A release after this Flowplane may have more."""
    return max((row.data_format for row in RELEASES if _numbers(row.version) <= _numbers(version)), default=0)
