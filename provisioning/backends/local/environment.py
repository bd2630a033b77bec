"""A node's settings, as environment variables. A command line would show its secrets to every user of the machine."""

from __future__ import annotations

from provisioning.backends.engine.node import restore_from
from provisioning.backends.engine.stores.encryption import derive_encryption_keys
from provisioning.backends.engine.stores.store import BackupStore
from provisioning.backends.engine.stores.store_access import NO_KEY, profile_of
from provisioning.backends.local.layout import ClusterFolder, RegionFolder
from provisioning.backends.local.ports import LOOPBACK, ClusterPorts
from provisioning.backends.local.sealing_keys import uses_key_file
from provisioning.backends.local.secret import read_secret
from provisioning.backends.local.settings import LocalSettings
from provisioning.backends.local.tls import KeyPairFiles
from provisioning.domain.releases import Feature, supports
from provisioning.domain.sizing import history_limit_mib
from provisioning.domain.spec import ARCHIVE_INTERVAL_SECONDS, DesiredCluster, DesiredPlacement

VIEW_MEMORY_MIB = 64


def build_environment(
    desired: DesiredCluster, cluster: ClusterFolder, node_id: int, ports: ClusterPorts, settings: LocalSettings
) -> dict[str, str]:
    """Return a node's whole environment. Nothing is inherited, so it has no secret of the control plane."""
    node, files = cluster.node(node_id), KeyPairFiles(cluster.tls)
    values: dict[str, object] = {
        "DATA": node.data,
        "LISTEN": f"{LOOPBACK}:{ports.grpc}",
        "ADVERTISE": f"{settings.address}:{ports.grpc}",
        "MANAGEMENT": f"unix:{node.management_socket}",
        "TLS_CERTIFICATE": files.chain,
        "TLS_KEY": files.key,
        "TOKEN_KEYS": RegionFolder(settings.region_home).keys,
        "MEMORY_LIMIT": desired.size.memory_mib,
        "AUDIENCE": desired.audience,
        "DATA_EPOCH": desired.data.timeline,
        "RESTORE_FROM": restore_from(desired.data),
        "REQUIRE_DATA": "yes" if desired.requires_data else "no",
    }
    if supports(desired.release.version, Feature.VIEW):
        # The view's memory comes out of the size. A larger reservation could keep a full region from restarting a node
        # in an upgrade. All nodes get the same limit, because all hold the same state.
        values["MEMORY_LIMIT"] = desired.size.memory_mib - VIEW_MEMORY_MIB
        values["VIEW_DISK"] = history_limit_mib(desired.disk_mib)
        if settings.private_networks:
            values["WEBHOOK_NETWORKS"] = ",".join(settings.private_networks)
    if supports(desired.release.version, Feature.LIMITS):
        values["MEMORY_SIZE"] = desired.size.memory_mib
    if supports(desired.release.version, Feature.MOVES):
        values |= _placement_values(desired.placement)
    if desired.size.nodes == 1 and supports(desired.release.version, Feature.SLEEP):
        values["MEMORY_LEDGER"] = RegionFolder(settings.region_home).memory_ledger
    if desired.console_url and supports(desired.release.version, Feature.ALERT_CHANNELS):
        values["CONSOLE_URL"] = desired.console_url
    if desired.token_url and supports(desired.release.version, Feature.HTTP_BASIC):
        values["TOKEN_URL"] = desired.token_url
    if desired.keeps_connector_jobs:
        values["CONNECTORS"] = "no"
    if settings.log_server_program:
        values["LOG_SERVER_PROGRAM"] = settings.log_server_program
    if desired.size.partitions > 1:
        values["PARTITIONS"] = desired.size.partitions
    if desired.message_partitions:
        values["MESSAGE_PARTITIONS"] = desired.message_partitions
    if desired.size.nodes > 1:
        values |= {"NODE_ID": node_id, "CLUSTER_SECRET": read_secret(cluster), "SHARE_PORT": "yes"}
    if desired.size.replication_factor > 1:
        values |= _replication_values(desired, ports)
    if desired.size.cells > 1:
        values |= _cell_values(desired, node_id, ports)
    if settings.store is not None:
        values |= _store_values(desired, settings.store)
        if desired.archives_log:
            values["ARCHIVE_INTERVAL"] = ARCHIVE_INTERVAL_SECONDS
    if uses_key_file(desired, settings.store):
        values["SEALING_KEYS_FILE"] = cluster.sealing_keys
    elif keys := derive_encryption_keys(desired, settings.store):
        values["SEALING_KEYS"] = keys
    prefixed = {f"FLOWPLANE_ENGINE_{name}": str(value) for name, value in values.items()}
    has_proxy = settings.proxy.host and supports(desired.release.version, Feature.OUTBOUND_PROXY)
    prefixed |= settings.proxy.as_variables() if has_proxy else {}
    trust = {"SSL_CERT_FILE": str(cluster.authorities)} if cluster.authorities.exists() else {}
    return {"LANG": "C.UTF-8", **trust, **prefixed, **_key_variables(desired, cluster, settings.store)}


def _key_variables(desired: DesiredCluster, cluster: ClusterFolder, store: BackupStore | None) -> dict[str, str]:
    if store is None:
        return {}
    if supports(desired.release.version, Feature.STORE_KEY_FILE):
        return {"AWS_SHARED_CREDENTIALS_FILE": str(cluster.store_key), "AWS_PROFILE": profile_of(store)}
    return {
        "FLOWPLANE_ENGINE_BACKUP_ACCESS_KEY": store.access_key or NO_KEY,
        "FLOWPLANE_ENGINE_BACKUP_SECRET_KEY": store.secret_key or NO_KEY,
    }


def _placement_values(placement: DesiredPlacement) -> dict[str, object]:
    optional = {
        "OWNER_URL": placement.owner_url,
        "EARLIER_AUDIENCES": ",".join(placement.earlier_audiences),
        "SEALED_FOR": placement.frozen_for if placement.starts_frozen else 0,
        "PREFETCH": placement.prefetch,
    }
    return {"PLACEMENT": placement.number, **{name: value for name, value in optional.items() if value}}


def _replication_values(desired: DesiredCluster, ports: ClusterPorts) -> dict[str, object]:
    size = desired.size
    log_nodes = range(size.cells * size.replication_factor)
    return {
        "LOG_SERVERS": ",".join(f"{LOOPBACK}:{ports.log_server(size, log_node)}" for log_node in log_nodes),
        "LOG_ROUTES": ",".join(f"{LOOPBACK}:{ports.log_route(size, log_node)}" for log_node in log_nodes),
        # It affects only a first node that still has a single node's data.
        **({"FROM_SINGLE_NODE": "yes"} if desired.requires_data and size.cells == 1 else {}),
    }


def _cell_values(desired: DesiredCluster, node_id: int, ports: ClusterPorts) -> dict[str, object]:
    links = ",".join(f"{LOOPBACK}:{ports.cell_link(desired.size, other)}" for other in desired.node_ids)
    values: dict[str, object] = {"CELLS": desired.size.cells, "CELL_LINKS": links}
    if desired.is_in_new_cell(node_id):
        values |= {"REQUIRE_DATA": "no", "NEW_CELL": "yes"}
    return values


def _store_values(desired: DesiredCluster, store: BackupStore) -> dict[str, object]:
    return {
        "BACKUP_ENDPOINT": store.endpoint,
        "BACKUP_REGION": store.region,
        "BACKUP_BUCKET": store.bucket,
        "BACKUP_ADDRESSING": "path" if store.path_style else "host",
        "BACKUP_PREFIX": desired.cluster_id,
    }
