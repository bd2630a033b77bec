"""Run engine clusters as Kubernetes pods.

Reading order: `settings`, `kinds`, `names`; `backend`; then `api` with `connection`, `throttle` and `errors`; `fence`;
`charts`, `writer`, `apply` and `drift`; `workload`, `observer`, `pods` and `observation`; `watch`, `system`,
`inventory`. Requests to engine nodes are in `backends.engine`.

This module imports nothing: the `kubernetes` package takes 35 MiB, and only processes with a Kubernetes region need it.

Design: docs/design/regions.md#engines-on-kubernetes
"""
