"""The values passed to Helm: a region's own values take precedence, and a region needs an image."""

from __future__ import annotations

import json
import shutil
import subprocess
from dataclasses import replace
from io import StringIO
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest
import yaml
from django.conf import settings
from django.core.management import CommandError, call_command

from provisioning.backends.engine.stores.encryption import derive_encryption_keys
from provisioning.backends.engine.stores.store import BackupStore
from provisioning.backends.engine.tls import KeyPair
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.charts import Charts, ClusterSecrets, RenderInput
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.releases import CURRENT_RELEASE
from provisioning.domain.spec import BackupRef, DesiredCluster, DesiredData, DesiredRelease, Lifecycle
from provisioning.errors import ReleaseUnavailable
from provisioning.models import Region
from tests.provisioning.backends.kubernetes_harness import IMAGE, NEXT, REPLICATED, SMALL

CLUSTER_ID = UUID("5d3b1c9e-6c4f-4f5e-9d2b-0f6f8f1f2a3b")
DESIRED = DesiredCluster(CLUSTER_ID, 1, Lifecycle.RUNNING, NEXT, SMALL, "a/1", "a.region.example")


def charts(**values: Any) -> Charts:
    return Charts(KubernetesSettings("r", None, settings.CHART, Path("ca"), Path("key"), values=values))


def test_region_values_take_precedence() -> None:
    values = charts(size={"cpuMillis": 50, "diskMiB": 9}).values(RenderInput(DESIRED))
    assert values["size"].items() >= {"memoryMiB": SMALL.memory_mib, "diskMiB": 9, "cpuMillis": 50}.items()


@pytest.mark.parametrize(("limit", "requested"), [("", 1000), (None, 1000), (2, 1000), ("500m", 500), (0.3, 300)])
def test_a_pod_requests_its_cpu_share_up_to_the_regions_limit(limit: object, requested: int) -> None:
    inputs = RenderInput(replace(DESIRED, size=replace(SMALL, cpu_millis=1000)))
    assert charts(resources={"limits": {"cpu": limit}}).values(inputs)["size"]["cpuMillis"] == requested


def test_defaults_in_a_regions_values_change_neither_layout_nor_secret() -> None:
    inputs = RenderInput(replace(DESIRED, size=REPLICATED), 3)
    spelled_out = charts(size={"brokers": 1, "partitions": 1, "replicationFactor": 1}, clusterSecret={"value": ""})
    assert spelled_out.values(inputs) == charts().values(inputs)


def test_a_region_cannot_switch_an_earlier_clusters_connectors_on() -> None:
    inputs = RenderInput(replace(DESIRED, keeps_connector_jobs=True))
    assert charts(keepConnectorJobs=False).values(inputs)["keepConnectorJobs"]


def test_alerts_link_to_the_clusters_page() -> None:
    values = charts().values(RenderInput(replace(DESIRED, console_url=f"https://ui.test/clusters/{CLUSTER_ID}")))
    assert values["consoleUrl"] == f"https://ui.test/clusters/{values['cluster']['id']}"


def test_an_engine_that_takes_passwords_gets_the_token_endpoint_of_flowplane_or_of_its_region() -> None:
    desired = replace(DESIRED, release=DesiredRelease("1.8.0"), token_url="https://api.test/oauth/token")
    for own in ("", "http://web.test/oauth/token"):
        values = charts(auth={"tokenUrl": own}).values(RenderInput(desired))
        assert values["auth"] == {"tokenUrl": own or desired.token_url}
    assert "auth" not in charts().values(RenderInput(replace(desired, release=DesiredRelease("1.7.0"))))


def test_a_region_cannot_let_kubernetes_restart_engines() -> None:
    assert charts(updateStrategy="RollingUpdate").values(RenderInput(DESIRED))["updateStrategy"] == "OnDelete"


@pytest.mark.django_db
@pytest.mark.parametrize(("image", "values"), [("", {}), (IMAGE, {"image": {"repository": "a.invalid/camunda/zeebe"}})])
def test_a_region_without_an_image_is_refused_by_name(
    image: str, values: dict[str, Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    region = KubernetesSettings(
        "bare", tmp_path / "none", settings.CHART, Path("ca"), Path("key"), image=image, values=values
    )
    backend = KubernetesBackend(region)
    for call in (lambda: backend.prepare(NEXT), lambda: backend.start(DESIRED, DESIRED.node_ids, fencing_token=1)):
        with pytest.raises(ReleaseUnavailable, match=r"“bare” has no image.*FLOWPLANE_ENGINE_IMAGE"):
            call()

    Region.objects.create(slug="bare", name="Bare", backend="kubernetes", domain="bare.example")
    monkeypatch.setattr("provisioning.executor.backend_of", lambda *_: backend)
    output = StringIO()
    with pytest.raises(CommandError, match="1 of 1 regions"):
        call_command("check_regions", "bare", stdout=output)
    assert output.getvalue() == f"bare: {region.explain_missing_image()}\n"
    assert replace(region, values={"image": {"repository": IMAGE}}).explain_missing_image() == ""


@pytest.mark.kubernetes
@pytest.mark.parametrize("data", [DesiredData(), DesiredData(2, BackupRef(UUID(int=5), 17))], ids=["own", "restored"])
def test_placeholder_substitution_matches_a_direct_helm_run(data: DesiredData) -> None:
    store = BackupStore("http://store.example:9000", "local", "backups", "access", "secret", master_keys=("m",))
    helm, network = shutil.which("helm"), {"cidr": "198.51.100.7/32", "port": 9000}
    assert helm is not None, "`make test-kubernetes` provides helm"
    region = KubernetesSettings(
        "r", None, settings.CHART, Path("ca"), Path("key"), helm, IMAGE, store=store,
        values={"backupStore": {"network": network}},
    )  # fmt: skip
    desired = replace(DESIRED, data=data, release=DesiredRelease(CURRENT_RELEASE))
    pair = KeyPair(b"-----BEGIN CERTIFICATE-----\nx\n", b"-----BEGIN PRIVATE KEY-----\ny\n")
    secrets = ClusterSecrets(pair, '{"keys": [{"kid": "\\"quoted\\""}]}', store_key="[store]\n")
    renderer, inputs = Charts(region), RenderInput(desired)
    substituted = renderer.render(inputs, secrets)
    values = renderer.values(inputs) | {
        "cluster": {"id": str(desired.cluster_id), "hostName": desired.host_name, "audience": desired.audience},
        "restoreFrom": f"{UUID(int=5)}/17" if data.source else "",
        "digest": desired.digest,
        "tls": {"certificate": pair.chain.decode(), "key": pair.key.decode()},
        "tokenKeys": {"jwks": secrets.jwks},
        "sealingKeys": {"value": derive_encryption_keys(desired, store)},
    }
    values["backupStore"] |= {"credentials": secrets.store_key}

    plain = helm_template(helm, str(desired.cluster_id), values)

    assert sorted(map(canonical, substituted)) == sorted(map(canonical, plain))
    assert "sealing-keys" in {obj["metadata"]["name"] for obj in plain}


def test_a_cluster_opens_only_its_own_settings_and_those_of_its_original() -> None:
    def derive(number, *master_keys, source=None):
        store = BackupStore("http://store.example", "local", "backups", "access", "secret", master_keys=master_keys)
        desired = replace(DESIRED, cluster_id=UUID(int=number), release=DesiredRelease(CURRENT_RELEASE))
        return derive_encryption_keys(replace(desired, data=DesiredData(1, source)), store).split(",")

    assert derive(1, "old") != derive(2, "old") != derive(2, "new")
    assert derive(1, "new", "old") == derive(1, "new") + derive(1, "old")
    assert derive(2, "old", source=BackupRef(UUID(int=1), 7)) == derive(2, "old") + derive(1, "old")


@pytest.mark.parametrize(
    ("archives_log", "has_store", "seconds"), [(True, True, 60), (False, True, 0), (True, False, 0)]
)
def test_the_engine_archives_only_when_asked_and_with_a_store(archives_log, has_store, seconds) -> None:
    store = BackupStore("http://store.example:9000", "local", "backups", "access", "secret") if has_store else None
    region = KubernetesSettings("r", None, settings.CHART, Path("ca"), Path("key"), "helm", IMAGE, store=store)
    values = Charts(region).values(RenderInput(replace(DESIRED, archives_log=archives_log)))
    assert values["archiveIntervalSeconds"] == seconds


def helm_template(helm: str, cluster_id: str, values: dict[str, Any]) -> list[Any]:
    command = [helm, "template", cluster_id, str(settings.CHART), "--namespace", f"fp-{cluster_id}", "--values", "-"]
    result = subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, check=True)
    return [obj for obj in yaml.safe_load_all(result.stdout) if obj]


def canonical(obj: Any) -> str:
    return json.dumps(obj, sort_keys=True)


@pytest.mark.kubernetes
@pytest.mark.parametrize(("sleeps", "cpu", "memory"), [(True, "50m", "160Mi"), (False, "200m", "640Mi")])
def test_a_region_overcommits_only_the_clusters_that_may_sleep(sleeps: bool, cpu: str, memory: str) -> None:
    region = charts(sleep={"requestPercent": 25}, image={"repository": IMAGE})

    (stateful_set,) = region.render_stateful_sets(RenderInput(replace(DESIRED, sleeps_when_unused=sleeps)))

    (engine,) = stateful_set["spec"]["template"]["spec"]["containers"]
    assert engine["resources"] == {"requests": {"cpu": cpu, "memory": memory}, "limits": {"memory": "640Mi"}}


@pytest.mark.kubernetes
@pytest.mark.parametrize(
    ("sleeps", "values", "may_move"),
    [(True, {"keepInPlace": False}, True), (False, {"keepInPlace": False}, False), (True, {}, False)],
)
def test_a_region_may_let_autoscalers_move_only_the_clusters_that_sleep(sleeps, values, may_move) -> None:
    region = charts(sleep=values, scheduling={"keepSingleNodeInPlace": True}, image={"repository": IMAGE})

    (stateful_set,) = region.render_stateful_sets(RenderInput(replace(DESIRED, sleeps_when_unused=sleeps)))

    annotations = stateful_set["spec"]["template"]["metadata"]["annotations"]
    assert ("cluster-autoscaler.kubernetes.io/safe-to-evict" not in annotations) is may_move
