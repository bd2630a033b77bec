"""Test values for the Flowplane chart. `python -m tests.charts.product_cases` writes the golden files."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

from tests.charts import cases
from tests.charts.cases import Object, Values, merged, to_diff, to_text, write_golden_files

CHART = Path(__file__).parents[2] / "charts" / "flowplane"
GOLDEN = Path(__file__).with_name("golden-flowplane")
NAMESPACE = "flowplane"
RELEASE = "north"


def host(address: str) -> list[Object]:
    """Return a network policy peer list for one address."""
    return [{"ipBlock": {"cidr": f"{address}/32"}}]


INGRESS = [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "ingress"}}}]
COMMON: Values = {
    "image": {"repository": "localhost/flowplane", "tag": "dev"},
    "addresses": {"public": "https://flowplane.example", "api": "https://api.flowplane.example:8443"},
    "mail": {"from": "flowplane@flowplane.example"},
    "region": {"slug": "north", "name": "North", "domain": "north.example", "engineImage": cases.IMAGE},
    "networkPolicy": {
        "webFrom": INGRESS,
        "mail": {"peers": host("198.51.100.25")},
        "kubernetesApi": {"peers": host("198.51.100.1")},
    },
}
# With external PostgreSQL and Redis servers.
EXTERNAL = merged(
    COMMON,
    {"networkPolicy": {"database": {"peers": host("198.51.100.32")}, "broker": {"peers": host("198.51.100.63")}}},
)
OIDC: Values = {"enabled": True, "issuer": "https://id.corp.example", "clientId": "flowplane"}
TRIAL = merged(COMMON, {"trial": {"postgres": {"enabled": True}, "redis": {"enabled": True}}})


def external(**overrides: Any) -> Values:
    """Return the values of a typical installation, with overrides."""
    return merged(EXTERNAL, overrides)


# Pairs of baseline and variant. The golden files store only the diff between the two.
VARIANTS: dict[str, tuple[Values, Values]] = {
    "trial": (EXTERNAL, TRIAL),
    "everything": (
        EXTERNAL,
        external(
            image={"digest": "sha256:" + "ab" * 32, "pullSecrets": ["registry"], "pullPolicy": "Always"},
            addresses={"alsoAllowed": ["web.flowplane.svc"]},
            secrets={"withLicense": True, "withMetricsToken": True},
            offering="commercial",
            options={"mfa": False, "logFormat": "text", "undoWindowSeconds": 3600},
            region={
                "edgeRestPort": 8443,
                "values": {"edge": {"kind": "ingress"}, "backupStore": {"network": cases.STORE["network"]}},
            },
            backupStore={"enabled": True, "endpoint": "https://store.example", "bucket": "engines"},
            clock={"replicas": 2},
            web={"image": "localhost/flowplane:before", "replicas": 1},
            ingress={"enabled": True, "className": "nginx", "tlsSecret": "web-tls", "annotations": {"a/b": "c"}},
            networkPolicy={"backupStore": {"peers": host("198.51.100.90")}},
            scheduling={
                "nodeSelector": {"pool": "control"},
                "tolerations": [{"key": "control", "operator": "Exists"}],
                "priorityClassName": "control",
            },
        ),
    ),
    "other-clusters": (EXTERNAL, external(region={"kubeconfigSecret": "kubeconfigs"})),
    "tls-route": (
        EXTERNAL,
        external(
            region={
                "values": {
                    "edge": {"kind": "tlsRoute", "tlsRoute": cases.ROUTE},
                    "networkPolicy": {"managementFrom": cases.SCRAPER},
                    "monitoring": {"serviceMonitor": {"enabled": True}},
                }
            }
        ),
    ),
    "sign-in": (
        EXTERNAL,
        external(
            signIn={
                "signUp": "invitation",
                "signUpDomains": ["corp.example", "@eu.corp.example"],
                "oidc": OIDC | {"name": "Corp ID", "withCa": True, "trustedDomains": ["corp.example"], "only": True},
            },
            networkPolicy={"oidc": {"peers": host("198.51.100.44")}},
        ),
    ),
    "stripe": (
        EXTERNAL,
        external(stripe={"enabled": True}, networkPolicy={"stripe": {"peers": host("198.51.100.45")}}),
    ),
    "open-network": (EXTERNAL, external(networkPolicy={"enabled": False}, rbac={"create": False})),
}
ALL: dict[str, Values] = {"external": EXTERNAL} | {name: values for name, (_, values) in VARIANTS.items()}
# These get their own golden file, so that permission changes stand out in review.
PERMISSION_KINDS = (
    "ClusterRole",
    "ClusterRoleBinding",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
)


def render(helm: str, values: Values) -> list[Object]:
    """Return the rendered objects."""
    return cases.render(helm, values, chart=CHART, release=RELEASE, namespace=NAMESPACE)


@cache
def render_case(helm: str, name: str) -> list[Object]:
    """Return the objects of a case in `ALL`. Tests share them, and must not change them."""
    return render(helm, ALL[name])


def golden_texts(helm: str) -> Iterator[tuple[Path, str]]:
    """Yield the path and expected content of each golden file."""
    objects = render_case(helm, "external")
    permissions = [obj for obj in objects if obj["kind"] in PERMISSION_KINDS]
    yield GOLDEN / "rights.yaml", to_text(permissions)
    yield GOLDEN / "external.yaml", to_text([obj for obj in objects if obj not in permissions])
    for name, (baseline, _) in VARIANTS.items():
        before = objects if baseline is EXTERNAL else render(helm, baseline)
        yield GOLDEN / f"{name}.diff", to_diff(before, render_case(helm, name))


if __name__ == "__main__":
    sys.exit(write_golden_files(golden_texts))
