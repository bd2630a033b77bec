"""The bodies of requests and responses. The OpenAPI document is made from the same classes."""

from provisioning.api.schemas.backups import ArchiveDetail, ArchiveSchema, BackupSchema
from provisioning.api.schemas.catalogue import CatalogueSchema, PricedCatalogue
from provisioning.api.schemas.clusters import ClusterSchema, CreatedClusterSchema
from provisioning.api.schemas.credentials import NewClusterCredentialSchema, NewClusterSecretSchema
from provisioning.api.schemas.operations import OperationSchema, PreviewSchema
from provisioning.api.schemas.requests import (
    BackupRestore,
    ClusterChange,
    ClusterCreation,
    ClusterCredentialChange,
    CredentialCreation,
    DiskExpansion,
    Downgrade,
    NewEngineStart,
    Resize,
    TimeRestore,
    Upgrade,
)

__all__ = [
    "ArchiveDetail",
    "ArchiveSchema",
    "BackupRestore",
    "BackupSchema",
    "CatalogueSchema",
    "ClusterChange",
    "ClusterCreation",
    "ClusterCredentialChange",
    "ClusterSchema",
    "CreatedClusterSchema",
    "CredentialCreation",
    "DiskExpansion",
    "Downgrade",
    "NewClusterCredentialSchema",
    "NewClusterSecretSchema",
    "NewEngineStart",
    "OperationSchema",
    "PreviewSchema",
    "PricedCatalogue",
    "Resize",
    "TimeRestore",
    "Upgrade",
]
