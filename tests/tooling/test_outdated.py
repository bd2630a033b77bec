"""The report lists advisories and outdated pins, and never takes a failed look-up for a clean result."""

import json
import zipfile

import pytest

from embedded.errors import SetupError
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
