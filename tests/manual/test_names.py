"""Each command, flag, variable, chart value and route that an operators' guide names exists in the product."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.manual.commands import check_command
from tests.manual.examples import DOCS, INLINE, OPERATORS_GUIDES, Example, list_commands, read_examples
from tests.manual.routes import check_curl, check_request
from tests.manual.settings import check_value_path, check_variables, check_yaml


def check_example(example: Example) -> Iterator[str]:
    yield from check_variables(example.text)
    if example.language == "yaml":
        yield from check_yaml(example.text)
    if example.language == INLINE:
        yield from check_value_path(example.text)
        yield from check_request(example.text)
    for words in list_commands(example):
        yield from check_command(words)
        yield from check_curl(words)


def list_faults(source: str) -> list[str]:
    return [f"{it.text}: {fault}" for it in read_examples(source) for fault in check_example(it)]


@pytest.mark.parametrize("guide", OPERATORS_GUIDES)
def test_a_guide_names_only_what_the_product_has(guide: str) -> None:
    assert list_faults((DOCS / guide).read_text()) == []


@pytest.mark.parametrize(
    ("example", "right", "wrong"),
    [
        ("`flowplane database %s`", "migrate", "upgrade"),
        ("`flowplane export %s FOLDER`", "charts", "chart"),
        ("`flowplane demo manage %s`", "check_keys", "check_key"),
        ("`flowplane engine run %s FOLDER`", "--data", "--folder"),
        ("`flowctl clusters %s`", "create", "make"),
        ("`flowctl clusters delete orders %s`", "--purge", "--erase"),
        ("`make bench NAME=%s`", "cells", "cell"),
        ("```sh\nas_role owner restore \\\n  --from FILE %s\n```", "--rehearse", "--rehears"),
        ("```sh\nkubectl exec deploy/clock -- flowplane manage check_regions %s\n```", "--self-test", "--test"),
        ("```sh\nexport RELEASE=$(flowplane engine install --build %s)\n```", "compiled", "fast"),
        ("```cron\n0 * * * * root . owner.env; bin/flowplane backup %s FILE\n```", "--to", "--into"),
        ("```console\n$ for n in 0 1; do flowplane-engine %s $n & done\n```", "--node-id", "--node"),
        ("```sh\nFLOWPLANE_%s=x\n```", "EMAIL_URL_FILE", "MAIL_URL"),
        ("`FLOWPLANE_ENGINE_%s`", "CELL_LINKS", "LINKS"),
        ("`FLOWPLANE_%s_*`", "STATUS_S3", "STATUS_S4"),
        ("```yaml\ningress: {%s: tls}\n```", "tlsSecret", "tlsSecert"),
        ("```yaml\nregion: {values: {storage: {%s: gp3}}}\n```", "className", "class"),
        ("```yaml\nnorth: {endpoint: 'https://s3.example', region: a, bucket: abc, %s: true}\n```", "identity", "id"),
        ("`waker.%s`", "headroomPercent", "headroom"),
        ("`edge.enabled: %s`", "true", "sometimes"),
        ("`%s /api/v1/operator/notices/ID/publish`", "POST", "PUT"),
        ("`POST /view/v1/%s`", "rebuild", "rebuilds"),
        ("```sh\ncurl --json '{}' \"$API/operator/organizations/$ID/%s?dry_run=true\"\n```", "suspend", "stop"),
        ("```console\n$ curl --unix-socket management.sock %s http://node/continue\n```", "-X POST", "-s"),
        ("```console\n$ curl -s https://%s/status.json | jq .\n```", "flowplane.example.com", "other.example"),
    ],
)
def test_a_wrong_name_is_noticed(example: str, right: str, wrong: str) -> None:
    assert list_faults(example % right) == []
    assert list_faults(example % wrong) != []
