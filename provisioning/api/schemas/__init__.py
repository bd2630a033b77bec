"""The bodies of requests and responses. The OpenAPI document is made from the same classes."""

from provisioning.api.schemas.backups import ArchiveSchema, BackupSchema
from provisioning.api.schemas.catalogue import CatalogueSchema
from provisioning.api.schemas.clusters import ClusterSchema, CreatedClusterSchema
from provisioning.api.schemas.credentials import NewClusterCredentialSchema, NewClusterSecretSchema
from provisioning.api.schemas.operations import OperationSchema, PreviewSchema
from provisioning.api.schemas.requests import (
    BackupRestore,
    ClusterChange,
    ClusterCreation,
    CredentialCreation,
    Downgrade,
    NewEngineStart,
    Resize,
    TimeRestore,
    Upgrade,
)

__all__ = [
    "ArchiveSchema",
    "BackupRestore",
    "BackupSchema",
    "CatalogueSchema",
    "ClusterChange",
    "ClusterCreation",
    "ClusterSchema",
    "CreatedClusterSchema",
    "CredentialCreation",
    "Downgrade",
    "NewClusterCredentialSchema",
    "NewClusterSecretSchema",
    "NewEngineStart",
    "OperationSchema",
    "PreviewSchema",
    "Resize",
    "TimeRestore",
    "Upgrade",
]
