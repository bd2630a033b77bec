"""The Kubernetes backend: one region whose engines are pods (docs/adr/0014)."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from functools import cached_property, partial
from typing import Any, NoReturn
from uuid import UUID

from common.errors import Permanent, Temporary
from provisioning.backends.base import Find
from provisioning.backends.engine.node import Node, explain_failed_restore
from provisioning.backends.engine.store import Store
from provisioning.backends.engine.tls import Authority, load_authority
from provisioning.backends.kubernetes import apply, copies, fence, system
from provisioning.backends.kubernetes.api import Api
from provisioning.backends.kubernetes.budget import Gate
from provisioning.backends.kubernetes.card import card_of
from provisioning.backends.kubernetes.charts import Charts, Wish
from provisioning.backends.kubernetes.connection import connect
from provisioning.backends.kubernetes.door import ProxyDoor
from provisioning.backends.kubernetes.errors import Changed
from provisioning.backends.kubernetes.fence import Ground
from provisioning.backends.kubernetes.former import KubernetesFormerEngines
from provisioning.backends.kubernetes.healing import Healing
from provisioning.backends.kubernetes.holdings import Holdings, read_holdings
from provisioning.backends.kubernetes.inventory import list_belongings, take_inventory
from provisioning.backends.kubernetes.kinds import NAMESPACE, POD, STATEFUL_SET, Object, kinds_in, unused_kinds_in
from provisioning.backends.kubernetes.look import Lookout
from provisioning.backends.kubernetes.names import CARD, ENGINE, ENGINE_POD, FORMER_STOPPED, REMOVING, namespace_of
from provisioning.backends.kubernetes.namespaces import extra_metadata
from provisioning.backends.kubernetes.preflight import check_region
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.kubernetes.watch import ALWAYS, Watch
from provisioning.spec import BackupRef, DesiredCluster, DesiredRelease, ObservedCluster


class KubernetesBackend:
    """A `ClusterBackend`. Keeps nothing of any cluster in memory but what the chart renders to."""

    def __init__(self, settings: KubernetesSettings) -> None:
        self._settings = settings
        self._api = Api(partial(connect, settings.kubeconfig), Gate(settings.budget))
        self._healing = Healing()
        self._keys = system.TokenKeys(self._api)
        self.former = KubernetesFormerEngines(self._api)

    @property
    def requests(self) -> int:
        """How many requests this process has made of the region."""
        return self._api.requests

    def observe(self, desired: DesiredCluster) -> ObservedCluster:
        """See `ClusterBackend`. One request when nothing is there, or is to be; four while it comes up, a dozen when
        all is well.

        Raises:
            RegionUnreachable: the API server does not answer.
            Permanent: a namespace with the cluster's name is somebody else's.
        """
        return self._lookout.observe(desired)

    def check_configuration(self) -> list[str]:
        """Return warnings about the region's values; raise `Permanent` if no engine could start with them."""
        self._settings.require_image()
        return list(check_region(self._api, self._charts, self._settings))

    def prepare(self, release: DesiredRelease) -> None:
        """See `ClusterBackend`. The kubelet fetches the image when a pod needs it; the region must name one."""
        self._settings.require_image()

    def check_move(self, desired: DesiredCluster) -> None:
        """See `ClusterBackend`. Makes no request.

        Raises:
            Permanent: the region has no image, or the size or the region's values are refused.
        """
        self._settings.require_image()
        if desired.size.brokers > 1 or desired.size.partitions > 1:
            _refuse_several()
        self._charts.kinds(Wish(desired))

    def start(self, desired: DesiredCluster, nodes: Iterable[int], *, epoch: int) -> None:
        """See `ClusterBackend`. Applies everything; a pod that runs is left alone, whatever it was started with.

        With no nodes this repairs drift, and removes the objects that are not wished.

        Raises:
            NoCapacity: a quota of the region's does not allow an object.
            Fenced: a newer turn has taken over.
            Permanent: something that only a person can mend.
        """
        # Before anything is made: a refusal must not leave an empty namespace behind.
        self.check_move(desired)
        is_repair = not tuple(nodes)
        if is_repair:
            self._healing.begin(desired.cluster_id)
        ground = self._enter_or_found(desired, epoch)
        if ground.is_new:
            self._lay_down(desired, ground, Holdings(), starts=1)
            return
        held = read_holdings(self._api, desired.cluster_id)
        if is_repair and held.replicas and held.wish(desired).requires_data and not held.template.requires_data:
            # Every cluster gets here once, when it first serves. Any other drift is left to the next comparison.
            workload = self._charts.render_workload(held.wish(desired))
            apply.lay_down(self._api, ground, apply.finish([workload], held, starts=held.starts))
            return
        is_start = not is_repair and not held.replicas
        finished = self._lay_down(desired, ground, held, starts=max(held.starts + is_start, 1))
        if is_repair or (held.stateful_set is None and FORMER_STOPPED in ground.annotations):
            apply.prune(self._api, ground, kinds_in(self._settings.values), finished)
        apply.prune(self._api, ground, unused_kinds_in(self._settings.values), finished, where_allowed=True)

    def stop(self, desired: DesiredCluster, nodes: Iterable[int], *, epoch: int) -> None:
        """See `ClusterBackend`. Sets the number of pods to none.

        The kubelet ends by force what does not end in time. A pod on a silent machine stays, for two engines on one
        volume would be worse than none.
        """
        ground = fence.enter(self._api, desired.cluster_id, epoch, _wished(desired))
        if ground is None or not tuple(nodes):
            return

        def scale_down(version: str) -> None:
            change = {"metadata": {"resourceVersion": version}, "spec": {"replicas": 0}}
            self._api.merge(STATEFUL_SET, ground.namespace, ENGINE, change)

        held = read_holdings(self._api, desired.cluster_id)
        if held.replicas:
            apply.on_version(self._api, ground, held.version, scale_down)
        elif held.stateful_set is None and held.pod is not None:
            # Its StatefulSet was deleted by hand, so nothing else would end it.
            self._delete_pod(ground, held.pod.uid)

    def rescale(self, desired: DesiredCluster, *, epoch: int) -> None:
        """See `ClusterBackend`."""
        _refuse_several()

    def retire(self, desired: DesiredCluster, nodes: Iterable[int], *, epoch: int) -> None:
        """See `ClusterBackend`."""
        _refuse_several()

    def rebalance(self, desired: DesiredCluster, *, epoch: int) -> None:
        """See `ClusterBackend`."""
        _refuse_several()

    def back_up(self, desired: DesiredCluster, *, epoch: int) -> None:
        """See `ClusterBackend`.

        Raises:
            Permanent: the region has no store, or the engine does not know it.
            Temporary: the engine does not answer.
        """
        assert desired.backup is not None
        self._require_store()
        self._node(self._enter(desired, epoch)).back_up(desired.backup)

    def restore(self, desired: DesiredCluster, *, epoch: int) -> None:
        """See `ClusterBackend`. A running node fetches beside its data; one that failed to at its start is replaced.

        Raises as `back_up`.
        """
        self._require_store()
        ground = self._enter(desired, epoch)
        held = read_holdings(self._api, desired.cluster_id)
        pod = held.live_pod
        if pod is None:
            return
        if not pod.has_data(desired.data):
            self._node(ground).restore(desired.data)
        elif explain_failed_restore(pod.exit_status):
            # The store's settings may have been corrected, and the kubelet would wait for up to five minutes.
            self._lay_down(desired, ground, held, starts=held.starts + pod.restarts + 1)
            self._delete_pod(ground, pod.uid)

    def let_go(self, desired: DesiredCluster, *, epoch: int) -> None:
        """See `ClusterBackend`."""
        self._node(self._enter(desired, epoch)).delete_previous()

    def delete(self, cluster_id: UUID, *, epoch: int) -> bool:
        """See `ClusterBackend`. The namespace goes with all that is in it; whatever holds it up is never stripped.

        Raises:
            Permanent: a namespace with its name is somebody else's.
            Temporary: somebody changed the namespace meanwhile; it may be somebody else's by now.
        """
        ground = fence.enter(self._api, cluster_id, epoch, {REMOVING: "true"})
        if ground is not None and ground.is_going:
            # Nothing can be made in it any more, and once it is gone this is called again.
            return False
        # Written before anything goes, and also when nothing is there: see `fence`.
        fence.remember(self._api, cluster_id, epoch, is_first=ground is not None)
        if ground is None:
            return self._api.get(NAMESPACE, "", namespace_of(cluster_id)) is None
        self._api.delete(NAMESPACE, "", ground.namespace, uid=ground.uid, version=ground.version)
        return False

    def belongings(self, cluster_id: UUID) -> Sequence[str]:
        """See `ClusterBackend`. What Kubernetes itself makes of these objects goes with them, unnamed."""
        return tuple(list_belongings(self._api, kinds_in(self._settings.values), cluster_id))

    def drop_backup(self, backup: BackupRef) -> bool:
        """See `ClusterBackend`.

        Raises:
            Permanent: the region has no store.
            Temporary: the store does not answer, or refuses.
        """
        return self._require_store().remove(backup)

    def publish_keys(self, jwks: Mapping[str, Any]) -> None:
        """See `ClusterBackend`. One request while nothing changes."""
        self._keys.publish(jwks)

    def write_register(self, register: Mapping[str, Any]) -> None:
        """See `ClusterBackend`."""
        system.write_register(self._api, register)

    def read_register(self) -> Mapping[str, Any]:
        """See `ClusterBackend`."""
        return system.read_register(self._api)

    def inventory(self) -> Iterator[Find]:
        """See `ClusterBackend`. Three lists, and one request to the store."""
        return take_inventory(self._api, Store(self._settings.store) if self._settings.store else None)

    def changes(self, hears: Callable[[float], None]) -> Generator[UUID, None, None]:
        """See `ClusterBackend`. May be closed. One process per region is enough."""
        return Watch(self._api, (*ALWAYS, *kinds_in(self._settings.values)), hears).run()

    @cached_property
    def _charts(self) -> Charts:
        return Charts(self._settings)

    @cached_property
    def _lookout(self) -> Lookout:
        return Lookout(self._api, self._charts, self._settings, lambda: self._authority)

    @cached_property
    def _authority(self) -> Authority:
        return load_authority(self._settings.ca_cert, self._settings.ca_key)

    def _node(self, ground: Ground) -> Node:
        return Node(ProxyDoor(self._api, ground.namespace))

    def _lay_down(self, desired: DesiredCluster, ground: Ground, held: Holdings, *, starts: int) -> tuple[Object, ...]:
        """Apply all objects of a running cluster, and return them."""
        identity = apply.provide_identity(self._api, ground, desired, self._authority)
        rendered = self._charts.render(held.wish(desired), identity)
        copied = copies.read_copies(self._api, self._settings, desired.cluster_id, rendered)
        copies.delete_retyped(self._api, desired.cluster_id, copied)
        finished = (*copied, *apply.finish(rendered, held, starts=starts))
        apply.lay_down(self._api, ground, finished)
        return finished

    def _delete_pod(self, ground: Ground, uid: str) -> None:
        fence.require_held(self._api, ground)
        self._api.delete(POD, ground.namespace, ENGINE_POD, uid=uid)

    def _enter(self, desired: DesiredCluster, epoch: int) -> Ground:
        ground = fence.enter(self._api, desired.cluster_id, epoch, _wished(desired))
        if ground is None:
            fence.require_not_deleted(self._api, desired.cluster_id, epoch)
            raise Temporary("Nothing of the cluster is in the region.", internal=namespace_of(desired.cluster_id))
        return ground

    def _enter_or_found(self, desired: DesiredCluster, epoch: int) -> Ground:
        extra = extra_metadata(self._settings.values, desired.cluster_id)
        notes = {**extra["annotations"], **_wished(desired)}
        ground = fence.enter(self._api, desired.cluster_id, epoch, notes, extra_labels=extra["labels"])
        if ground is None:
            try:
                ground = fence.found(self._api, desired, epoch, extra)
            except Changed:
                ground = self._enter(desired, epoch)
        if ground.is_going:
            raise Temporary("What was there of the cluster is being removed first.", retry_after_seconds=2.0)
        return ground

    def _require_store(self) -> Store:
        if self._settings.store is None:
            raise Permanent(
                "The region has no backup store. Set FLOWPLANE_BACKUP_S3_ENDPOINT and what belongs to it, and suspend "
                "and resume the cluster once."
            )
        return Store(self._settings.store)


def _wished(desired: DesiredCluster) -> Mapping[str, str | None]:
    """Return the notes on the namespace of a cluster that is to be there: a removal that was begun is called off."""
    return {CARD: card_of(desired), REMOVING: None}


def _refuse_several() -> NoReturn:
    raise Permanent("Engines on Kubernetes have one node and one partition each.")
