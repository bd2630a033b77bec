"""Expand a cluster's volumes to its size. Only the API server's answer tells whether their storage class allows it."""

from __future__ import annotations

import logging
import time
from collections.abc import Iterable

from common.errors import Permanent, Temporary
from provisioning.backends.engine.cluster import choose_message
from provisioning.backends.kubernetes import apply
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.fence import FencedNamespace, require_held
from provisioning.backends.kubernetes.objects.claims import Claim, volume_mib
from provisioning.backends.kubernetes.objects.drift import without_version
from provisioning.backends.kubernetes.objects.kinds import CLAIM, LIMITS, QUOTA, STATEFUL_SET, Object, meta, name_in
from provisioning.backends.kubernetes.objects.names import cell_in
from provisioning.backends.kubernetes.workload import Workload, size_mib
from provisioning.domain.operator_notes import with_note
from provisioning.domain.spec import DesiredCluster
from provisioning.errors import NoCapacity, ResizeFailed

logger = logging.getLogger(__name__)

# Kubernetes' controllers act within moments. These pauses stay well within the lease.
_PAUSES_SECONDS = (0.1, 0.2, 0.4, 0.8, 1.6)


class VolumeGrowth:
    """What a cluster's volumes lack, given its rendered objects. A volume never shrinks."""

    def __init__(self, api: Api, desired: DesiredCluster, workload: Workload, rendered: Iterable[Object]) -> None:
        self._api = api
        self._desired = desired
        self._workload = workload
        self._rendered = {obj["kind"]: obj for obj in rendered}
        self._mib = Workload(self._rendered[STATEFUL_SET.name]).template_mib
        claims = {
            node_id: Claim(claim)
            for node_id, claim in workload.node_claims.items()
            if node_id in desired.node_ids and not meta(claim).get("deletionTimestamp")
        }
        self.small_claims = [claim.raw for claim in claims.values() if self._needs_request(claim)]
        # Only a resize depends on the volumes. A cluster whose volumes are too small already must still restart.
        self._awaited: dict[int, Claim] = {}
        if desired.is_resizing or workload.grows_to(desired):
            needed_mib = volume_mib(desired.disk_mib)
            self._awaited = {node_id: claim for node_id, claim in claims.items() if claim.is_smaller_than(needed_mib)}

    def expand(self, fenced: FencedNamespace) -> bool:
        """Request the size for each claim, and return whether that was accepted. A driver may finish at the next mount.

        Raises:
            ResizeFailed: they cannot grow, and a resize needs that.
        """
        try:
            for claim in self.small_claims:
                self._expand_claim(fenced, claim)
        except (Permanent, NoCapacity) as error:
            if f"quota: {name_in(self._rendered[QUOTA.name])}," in error.internal:
                raise Temporary("Waiting for the quota of the larger volumes.", retry_after_seconds=2.0) from error
            if self._awaited:
                message = with_note(
                    self._explain_failure(),
                    "Check allowVolumeExpansion in their storage class, the quotas and Flowplane’s role.",
                )
                raise ResizeFailed(message, internal=error.internal) from error
            logger.warning("volumes in %s were not expanded: %s", fenced.namespace, error.internal)
            return False
        return True

    def explain_wait(self) -> str:
        """Return which volume a resize waits for, or "" if at most a restart is missing. Call `expand` first.

        A node that is down holds nothing up, because its volume may be out of the driver's reach too.

        Raises:
            ResizeFailed: the storage driver has given up.
        """
        messages = []
        for node_id, claim in self._awaited.items():
            if 0 < claim.infeasible_mib <= self._mib:
                raise ResizeFailed(claim.with_advice(self._explain_failure()))
            is_down = not self._workload.is_stopped and node_id not in self._workload.running_pods
            # The status of a claim whose request has just changed is about an earlier expansion.
            has_grown = claim.awaits_mount and not self._needs_request(claim)
            if not is_down and not has_grown:
                messages.append((node_id, claim.explain_expansion(self._mib)))
        return choose_message(self._desired.size, messages)

    def explain_wait_in_place(self, node_ids: Iterable[int]) -> str:
        """Return which of these nodes cannot use its larger volume yet, or "". Raises like `explain_wait`."""
        self.explain_wait()
        messages = []
        for node_id in node_ids:
            claim = Claim(self._workload.node_claims.get(node_id, {}))
            if claim.capacity_mib < volume_mib(self._desired.disk_mib):
                messages.append((node_id, claim.explain_expansion(self._mib)))
        return choose_message(self._desired.size, messages)

    def renew_template(self, fenced: FencedNamespace, finalized: Object) -> Object:
        """Return the StatefulSet to apply. Claim templates are immutable, so one with a small template is deleted.

        Its pods keep running, and the next one adopts them.
        """
        cell = self._workload.of_cell(cell_in(finalized))
        live = cell.stateful_set
        if live is None or cell.template_mib >= self._mib:
            return finalized
        require_held(self._api, fenced)
        self._api.delete(
            STATEFUL_SET, fenced.namespace, name_in(live), uid=str(meta(live)["uid"]), propagation="Orphan"
        )
        for pause in _PAUSES_SECONDS:
            time.sleep(pause)
            if self._api.get(STATEFUL_SET, fenced.namespace, name_in(live)) is None:
                require_held(self._api, fenced)
                spec = finalized["spec"]
                claims = [{**it, "spec": {**it["spec"], **self._request}} for it in spec["volumeClaimTemplates"]]
                return {**without_version(finalized), "spec": {**spec, "volumeClaimTemplates": claims}}
        raise Temporary("Waiting to replace the StatefulSet for the larger volumes.", retry_after_seconds=1.0)

    def _needs_request(self, claim: Claim) -> bool:
        """Return whether it asks for too little, or for more than the driver could give to an earlier resize."""
        requested_mib = size_mib(claim.raw)
        is_excessive = claim.infeasible_mib > 0 and requested_mib > self._mib
        return claim.is_smaller_than(self._mib) and (requested_mib < self._mib or is_excessive)

    def _explain_failure(self) -> str:
        return (
            f"The region cannot expand the volumes to {self._mib:,} MiB. Ask an operator to make that possible, or "
            "restore a backup into a new cluster of this size."
        )

    @property
    def _request(self) -> Object:
        return {"resources": self._rendered[STATEFUL_SET.name]["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]}

    def _expand_claim(self, fenced: FencedNamespace, claim: Object) -> None:
        for pause in (*_PAUSES_SECONDS, None):
            require_held(self._api, fenced)
            try:
                self._api.merge(CLAIM, fenced.namespace, name_in(claim), {"spec": self._request})
            except (Permanent, NoCapacity) as error:
                if pause is None or not (isinstance(error, NoCapacity) or "maximum storage" in error.internal):
                    raise
                self._lift_limits(fenced)
                time.sleep(pause)
            else:
                return

    def _lift_limits(self, fenced: FencedNamespace) -> None:
        """The new quota has no room for the claims of nodes that are still to be retired. A start or repair sets it."""
        quota = self._rendered[QUOTA.name]
        hard = {name: value for name, value in quota["spec"]["hard"].items() if name != "requests.storage"}
        apply.apply_objects(self._api, fenced, [{**quota, "spec": {"hard": hard}}, self._rendered[LIMITS.name]])
