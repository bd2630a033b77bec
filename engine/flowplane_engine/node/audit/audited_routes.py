"""The requests that change a setting or many instances, by the ids of their operations in the contract.

A node does not import the view's routes, which would cost memory. A test compares the two.
"""

from __future__ import annotations

import codecs
import re
from typing import Final

import msgspec

VIEW_OPERATIONS: Final = {
    "POST rebuild": "rebuild_view",
    "PUT processes/*/business-key": "choose_business_key",
    "POST repairs": "start_repair",
    "POST repairs/*/stop": "stop_repair",
    "POST sample": "add_sample",
    "DELETE sample": "remove_sample",
    "POST webhooks": "create_webhook",
    "PATCH webhooks/*": "change_webhook",
    "POST webhooks/*/rotate-secret": "rotate_webhook_secret",
    "DELETE webhooks/*": "delete_webhook",
    "POST webhooks/*/test": "test_webhook",
    "POST deliveries/*/replay": "replay_delivery",
    "POST exports": "create_export",
    "PATCH exports/*": "change_export",
    "POST exports/*/rotate-secret": "rotate_export_secret",
    "DELETE exports/*": "delete_export",
    "POST monitors": "create_monitor",
    "PUT monitors/*": "change_monitor",
    "DELETE monitors/*": "delete_monitor",
    "PUT monitors/*/model": "store_monitor_model",
    "DELETE monitors/*/model": "delete_monitor_model",
    "POST sources": "create_source",
    "PATCH sources/*": "change_source",
    "DELETE sources/*": "delete_source",
    "POST sender-keys": "create_sender_key",
    "PATCH sender-keys/*": "change_sender_key",
    "DELETE sender-keys/*": "delete_sender_key",
    "PUT drafts/*": "store_draft",
    "PATCH drafts/*": "rename_draft",
    "DELETE drafts/*": "delete_draft",
    "PATCH connectors": "change_connectors",
    "PUT secrets/*": "store_connector_secret",
    "DELETE secrets/*": "delete_connector_secret",
    "PATCH retention": "change_retention",
    "POST erasures": "start_erasure",
    "DELETE erasures/*": "delete_erasure",
    "PATCH limits": "set_engine_limits",
    "POST processes/*/pause": "pause_process",
    "POST processes/*/resume": "resume_process",
    "POST processes/*/cancellation": "cancel_process_instances",
    "POST messages/deletion": "delete_messages",
    "POST documents/deletion": "delete_documents",
    "POST deployments": "deploy_models",
    "DELETE resources/*": "delete_resource",
}
_REST_OPERATIONS: Final = {
    "POST process-instances/(?:cancellation|migration|modification|incident-resolution)": "start_repair",
    "POST batch-operations/*/cancellation": "stop_repair",
    "POST (?:process|decision)-instances/(?:*/)?deletion": "start_erasure",
    "POST resources/*/deletion": "delete_resource",
}
WITH_DRY_RUN: Final = frozenset(
    {"start_repair", "start_erasure", "cancel_process_instances", "delete_messages", "deploy_models"}
)
_OPERATIONS: Final = {
    request.replace(" ", f" {prefix}").replace("*", "[^/]*"): operation
    for prefix, operations in (("/view/v1/", VIEW_OPERATIONS), ("/v2/", _REST_OPERATIONS))
    for request, operation in operations.items()
}
_NAMES: Final = tuple(_OPERATIONS.values())
_REQUESTS: Final = re.compile("|".join(f"({it})" for it in _OPERATIONS))


class _Preview(msgspec.Struct):
    dry_run: bool = False


def find_operation(method: str, path: str) -> str | None:
    """Return a request's operation, if it is audited."""
    # The view's router accepts further slashes around a path, and an empty name inside it.
    path = re.sub("^/view/v1/+", "/view/v1/", path).rstrip("/")
    # The view reads the suffix of `ClientRequest.set_precondition`, whoever has added it.
    found = _REQUESTS.fullmatch(f"{method.removesuffix('-IF')} {path}")
    return _NAMES[found.lastindex - 1] if found and found.lastindex else None


def is_dry_run(operation: str, path: str, body: bytes) -> bool:
    """Return whether a request asks only for a preview."""
    if operation not in WITH_DRY_RUN or not path.startswith("/view/"):
        return False
    try:
        return msgspec.json.decode(body.removeprefix(codecs.BOM_UTF8), type=_Preview, strict=False).dry_run
    except (msgspec.MsgspecError, UnicodeError, RecursionError):
        return False
