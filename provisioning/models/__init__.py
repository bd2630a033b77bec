"""Models for the catalogue, clusters, operations, backups and orphans."""

from provisioning.models.alerts import AlertSubscription, TaskSubscription
from provisioning.models.catalogue import BACKEND_NAMES, Channel, Region, Release, Size
from provisioning.models.clusters import (
    IS_MANAGED,
    IS_RESTORING,
    LOST_RECORD,
    MAX_BACKUP_PERIODS,
    PINNED_NUMBERS,
    Backup,
    BackupQuerySet,
    Cluster,
    ClusterQuerySet,
    select_taken_numbers,
)
from provisioning.models.figures import ClusterReading, KeptFigures, RegionDay
from provisioning.models.installation import Installation, Orphan
from provisioning.models.keys import ClusterKeys
from provisioning.models.maintenance import MaintenanceWindow, PendingMaintenance
from provisioning.models.moves import HAS_REMAINS, Move
from provisioning.models.notices import Announcement
from provisioning.models.operations import Operation, OperationStep
from provisioning.models.sanctions import CaseStage, ClusterUse, SanctionCase
from provisioning.models.self_tests import SelfTest
from provisioning.models.sleep import SleptTime
from provisioning.models.stores import StoredFolder
from provisioning.models.suspensions import SuspensionSchedule, SuspensionState
from provisioning.models.waves import FleetUpgrade, WaveMember

__all__ = [
    "BACKEND_NAMES",
    "HAS_REMAINS",
    "IS_MANAGED",
    "IS_RESTORING",
    "LOST_RECORD",
    "MAX_BACKUP_PERIODS",
    "PINNED_NUMBERS",
    "AlertSubscription",
    "Announcement",
    "Backup",
    "BackupQuerySet",
    "CaseStage",
    "Channel",
    "Cluster",
    "ClusterKeys",
    "ClusterQuerySet",
    "ClusterReading",
    "ClusterUse",
    "FleetUpgrade",
    "Installation",
    "KeptFigures",
    "MaintenanceWindow",
    "Move",
    "Operation",
    "OperationStep",
    "Orphan",
    "PendingMaintenance",
    "Region",
    "RegionDay",
    "Release",
    "SanctionCase",
    "SelfTest",
    "Size",
    "SleptTime",
    "StoredFolder",
    "SuspensionSchedule",
    "SuspensionState",
    "TaskSubscription",
    "WaveMember",
    "select_taken_numbers",
]
