"""Values that set the customization options of the charts."""

from __future__ import annotations

from tests.charts import product_cases
from tests.charts.cases import ARBITRARY_USER, SCRAPER, Values, merged
from tests.charts.product_cases import external

LIMITED = {"resources": {"limits": {"cpu": "500m"}}}
ZONES = {"maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "DoNotSchedule"}
BOTH: Values = {
    "global": {"imageRegistry": "mirror.example:5000/team", "imagePullSecrets": [{"name": "mirror"}]},
    "image": {"pullSecrets": ["mirror", "own"]},
    "commonLabels": {"cost-centre": "42"},
    "commonAnnotations": {"corp.example/owner": "platform"},
    "podLabels": {"sidecar.istio.io/inject": "false"},
    "podAnnotations": {"linkerd.io/inject": "disabled"},
    "podSecurityContext": ARBITRARY_USER,
    "extraEnv": [{"name": "NO_PROXY", "value": ".svc"}],
    "extraEnvFrom": [{"secretRef": {"name": "proxy"}}],
    "extraVolumes": [{"name": "client", "secret": {"secretName": "client"}}],
    "extraVolumeMounts": [{"name": "client", "mountPath": "/client"}],
    "caBundle": {"existingConfigMap": "trust", "key": "bundle.pem"},
    "serviceAccount": {"annotations": {"corp.example/role": "r"}},
    "service": {"annotations": {"corp.example/internal": "true"}},
    "scheduling": {"topologySpreadConstraints": [ZONES]},
    "networkPolicy": {"extraEgress": [{"to": product_cases.host("198.51.100.9"), "ports": [{"port": 26379}]}]},
}
PRODUCT = merged(
    external(**BOTH),
    {
        **dict.fromkeys(("web", "worker", "clock", "watch", "migration"), LIMITED),
        "secrets": {"withMetricsToken": True, "secretKeys": {"masterKeys": "KEYS", "metricsToken": "TOKEN"}},
        "database": {"secretKeys": {"system": "uri"}},
        "broker": {"secretKeys": {"url": "REDIS_URL"}},
        "authority": {"secretKeys": {"key": "ca.key"}},
        "service": {"ipFamilyPolicy": "PreferDualStack"},
        "ingress": {"enabled": True, "className": "alb", "externalTls": True},
        "httpRoute": {"enabled": True, "parentRefs": [{"name": "edge"}]},
        "monitoring": {"serviceMonitor": {"enabled": True}, "prometheusRule": {"enabled": True}},
        "networkPolicy": {"metricsFrom": SCRAPER},
    },
)
