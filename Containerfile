# Flowplane's image, for charts/flowplane. Build it in the repository's root, with the version as its tag:
#
#   docker build --file Containerfile --tag registry.example/flowplane:0.6.0 .
#
# The quick tests check this file without building it. tests/tooling/recipe.py lists the commands that RUN may use.
ARG SUITE=trixie

FROM python:3.14-slim-${SUITE} AS system
# This base has no bytecode. The file system is read-only in a pod, so Python would compile again at each start.
RUN python3 -m compileall -q -f --invalidation-mode unchecked-hash /usr/local/lib/python3.14
# Flowplane's own backups need pg_dump and pg_restore. For a newer server, the chart has backup.postgresImage.
# The worker cannot start without time zones, not even in UTC.
ARG PACKAGES="ca-certificates postgresql-client tzdata"
# Invoices as PDF need Pango, and fonts for the scripts of customers' names.
ARG PDF_PACKAGES="fonts-dejavu-core fonts-liberation fonts-wqy-microhei libharfbuzz-subset0 libpangoft2-1.0-0"
RUN apt-get update && apt-get install --yes --no-install-recommends ${PACKAGES} ${PDF_PACKAGES} \
    && rm -rf /var/lib/apt/lists/*

# Debian's Go only fetches and verifies the release named here. Podman does not know the short name of Go's own image.
FROM debian:${SUITE}-slim AS go
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates golang-go
ENV GOTOOLCHAIN=go1.27.5 GOFLAGS=-gcflags=all=-dwarf=false GOGC=400

# Helm renders the engines' chart. Go verifies every module with its checksum database; Helm's own hash is also pinned.
FROM go AS helm
ARG HELM=helm.sh/helm/v4/cmd/helm@v4.3.3
ARG HELM_HASH=h1:vg9PIJylWMmDbodbGctjtV+BOwRk+wzXLcJvRvCecGA=
# Inlining Kubernetes' generated clients takes long, and rendering never calls them.
ENV GOFLAGS="-gcflags=all=-dwarf=false '-gcflags=k8s.io/client-go/...=-dwarf=false -l'"
RUN CGO_ENABLED=0 GOBIN=/opt/helm go install -trimpath -ldflags "-s -w" ${HELM} \
    && go version -m /opt/helm/helm > /tmp/modules && grep --fixed-strings ${HELM_HASH} /tmp/modules

FROM node:26-${SUITE}-slim AS frontend
WORKDIR /opt/frontend
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund

FROM system AS build
COPY requirements/runtime.txt /tmp/
RUN pip install --no-deps --require-hashes --only-binary :all: --no-compile --target /opt/packages -r /tmp/runtime.txt \
    && python3 -m compileall -q -f --invalidation-mode unchecked-hash /opt/packages && chmod -R a+rX /opt/packages
WORKDIR /srv/flowplane
COPY --from=frontend /opt/frontend/node_modules/@fontsource-variable/recursive node_modules/@fontsource-variable/recursive
COPY --from=frontend /opt/frontend/node_modules/@tabler/icons/LICENSE node_modules/@tabler/icons/LICENSE
COPY --from=frontend /opt/frontend/node_modules/@tabler/icons/icons/outline node_modules/@tabler/icons/icons/outline
COPY --from=frontend /opt/frontend/node_modules/htmx.org/dist node_modules/htmx.org/dist
COPY --from=frontend /opt/frontend/node_modules/@bpmn-io/form-js/dist/assets node_modules/@bpmn-io/form-js/dist/assets
COPY --from=frontend /opt/frontend/node_modules/@bpmn-io/form-js/dist/form-editor.umd.js node_modules/@bpmn-io/form-js/dist/form-editor.umd.js
COPY --from=frontend /opt/frontend/node_modules/@bpmn-io/form-js/dist/form-viewer.umd.js node_modules/@bpmn-io/form-js/dist/form-viewer.umd.js
COPY --from=frontend /opt/frontend/node_modules/camunda-bpmn-js/dist/assets node_modules/camunda-bpmn-js/dist/assets
COPY --from=frontend /opt/frontend/node_modules/camunda-bpmn-js/dist/camunda-cloud-modeler.production.min.js node_modules/camunda-bpmn-js/dist/camunda-cloud-modeler.production.min.js
COPY --from=frontend /opt/frontend/node_modules/camunda-bpmn-js/dist/camunda-platform-modeler.production.min.js node_modules/camunda-bpmn-js/dist/camunda-platform-modeler.production.min.js
COPY --from=frontend /opt/frontend/node_modules/dmn-js/dist/assets node_modules/dmn-js/dist/assets
COPY --from=frontend /opt/frontend/node_modules/dmn-js/dist/dmn-modeler.production.min.js node_modules/dmn-js/dist/dmn-modeler.production.min.js
COPY billing billing
COPY charts charts
COPY common common
COPY config config
COPY console console
COPY docs docs
COPY engine/flowplane_shared flowplane_shared
COPY flowplane flowplane
COPY provisioning provisioning
COPY tenants tenants
COPY LICENSE NOTICE manage.py ./
COPY container/flowplane /usr/local/bin/
RUN python3 -m compileall -q -f --invalidation-mode unchecked-hash /srv/flowplane \
    && chmod -R a+rX /srv/flowplane /usr/local/bin

FROM system
LABEL org.opencontainers.image.title="Flowplane" \
      org.opencontainers.image.description="A control plane that offers workflow engines as a service" \
      org.opencontainers.image.version="0.6.0" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=helm /opt/helm/helm /usr/local/bin/
COPY --from=build /opt/packages /opt/packages
COPY --from=build /srv/flowplane /srv/flowplane
COPY --from=build /usr/local/bin/flowplane /usr/local/bin/
ENV PATH=/usr/local/bin:/usr/bin
ENV PYTHONPATH=/srv/flowplane:/opt/packages
ENV LANG=C.UTF-8
# An arbitrary user has no home folder.
ENV HOME=/tmp
WORKDIR /srv/flowplane
USER 1001:1001
CMD ["flowplane", "--help"]
