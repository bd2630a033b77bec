"""The report lists advisories and outdated pins, and never takes a failed look-up for a clean result."""

import json
import subprocess
import zipfile

import pytest

from embedded.errors import SetupError
from tests.provisioning.backends.apiserver import Reply, scripted
from tools.release import tags
from tools.release.pins import Pin
from tools.release.report import find_advisories, print_report

AFFECTED = {
    "PyPI": ["django", "nats-py"],
    "npm": ["htmx.org"],
    "Go": ["stdlib", "helm.sh/helm/v4", "github.com/hashicorp/terraform-plugin-framework"],
}


def find_nothing(scratch):
    return []


def list_pins(scratch):
    return [Pin("behind", "1.0", "2.0"), Pin("current", "1.0", "1.0")]


def fail(scratch):
    raise SetupError("The registry is down.")


def test_an_outdated_pin_is_listed_without_failing(capsys):
    assert print_report(find_nothing, {"Python": list_pins}) == 0
    assert capsys.readouterr().out.endswith("| --- |\n| behind | 1.0 | 2.0 |\n")


def test_an_advisory_fails_the_run(capsys):
    assert print_report(lambda scratch: [("package", "1.0", "TEST-1")], {}) == 1
    assert "| package | 1.0 | TEST-1 |" in capsys.readouterr().out


@pytest.mark.parametrize(("scan", "look_up"), [(fail, find_nothing), (find_nothing, fail)])
def test_a_failed_look_up_fails_the_run_after_the_other_sections(scan, look_up, capsys):
    assert print_report(scan, {"npm": look_up, "Python": list_pins}) == 1
    assert "| behind |" in capsys.readouterr().out.partition("The registry is down.")[2]


@pytest.mark.servers
def test_the_scanner_reads_each_kind_of_lock_and_needs_its_database(tmp_path, monkeypatch):
    monkeypatch.setenv("OSV_SCANNER_LOCAL_DB_CACHE_DIRECTORY", str(tmp_path))
    with pytest.raises(SetupError, match="OSV-Scanner exited"):
        find_advisories(tmp_path, ["--offline"])

    every_version = [{"type": "ECOSYSTEM", "events": [{"introduced": "0"}]}]
    for ecosystem, names in AFFECTED.items():
        affected = [{"package": {"ecosystem": ecosystem, "name": name}, "ranges": every_version} for name in names]
        folder = tmp_path / "osv-scanner" / ecosystem
        folder.mkdir(parents=True, exist_ok=True)
        with zipfile.ZipFile(folder / "all.zip", "w") as database:
            database.writestr("advisory.json", json.dumps({"id": f"TEST-{ecosystem}", "affected": affected}))

    found = {(name, advisory) for name, _, advisory in find_advisories(tmp_path, ["--offline"])}
    assert found == {(name, f"TEST-{ecosystem}") for ecosystem, names in AFFECTED.items() for name in names}


@pytest.mark.parametrize(
    ("pinned", "served", "newest"),
    [
        ("16", "9 16 16.4 17beta1 17-alpine latest", "16"),
        ("3.0", "3 3.0 3.9 3.10.1", "3.10"),
        ("22-trixie-slim", "22-trixie-slim 24.1-trixie-slim 26-alpine", "24-trixie-slim"),
        ("v5", "v5 v6.0.1", "v6"),
    ],
)
def test_a_tag_is_compared_within_its_variant_and_precision(pinned, served, newest):
    assert tags.compare_tags("name", pinned, served.split()).newest == newest


@pytest.mark.parametrize("pinned", ["latest", "16-slim"])
def test_a_tag_that_cannot_be_compared_does_not_count_as_current(pinned):
    with pytest.raises(SetupError, match=pinned):
        tags.compare_tags("name", pinned, ["latest", "16"])


def test_the_base_images_and_those_of_the_chart_are_found():
    bases, servers = {"debian", "node", "python"}, {"haproxy", "postgres", "redis", "rclone/rclone"}
    assert set(dict(tags.find_images())) == bases | servers


@pytest.mark.product
def test_git_lists_the_tags_of_each_action(tmp_path):
    for name in dict(tags.find_actions()):
        (tmp_path / name).mkdir(parents=True)
        script = "git init --quiet && git update-ref refs/tags/v99.1.0 $(git write-tree)"
        subprocess.run(["sh", "-c", script], cwd=tmp_path / name, check=True)
    newest = {pin.name: pin.newest for pin in tags.list_action_pins(tmp_path, tmp_path.as_uri())}
    assert newest["actions/checkout"] == "v99"


@pytest.mark.servers
def test_skopeo_lists_the_tags_of_each_image(tmp_path, monkeypatch):
    served = [tag for _, tag in tags.find_images()]
    with scripted(Reply(body={"tags": [*served, "99-slim"]})) as server:
        registry = f"127.0.0.1:{server.port}"
        settings = tmp_path / ".config/containers/registries.conf"
        settings.parent.mkdir(parents=True)
        settings.write_text(f'[[registry]]\nlocation = "{registry}"\ninsecure = true\n')
        monkeypatch.setenv("HOME", str(tmp_path))
        newest = {pin.name: pin.newest for pin in tags.list_image_pins(tmp_path, f"{registry}/")}
    assert newest["debian"] == "99-slim"
