"""The time zone of Camunda 7 models is set on any node, reaches each cell, and survives a restart."""

import pytest
from click.testing import CliRunner
from tests.core.camunda7.build import chain, line, model, node, tag
from tests.node.camunda7.client import Api
from tests.node.cells.cells import Cells
from tests.node.imports.engines import CLUSTER_ID, Flowctl
from tests.node.process import NodeProcess

NEW_YEAR = tag("timerEventDefinition", tag("timeDate", "2099-01-01T00:00:00"))


def test_a_standalone_engine_previews_a_zone_and_keeps_it(tmp_path):
    with NodeProcess(tmp_path / "data") as engine, Api(engine.port, retries=True) as api:
        deployed = api.deploy(model(chain(node("startEvent", "start", NEW_YEAR), node("userTask", "review"))))
        url = f"http://127.0.0.1:{engine.port}/view/v1/time-zone"
        misspelled = api.send("POST", url, json={"time_zone": "berlin"})
        machines_own = api.send("POST", url, json={"time_zone": "localtime"})
        preview = api.send("POST", url, json={"time_zone": "Asia/Tokyo", "dry_run": True}).json()
        unchanged = api.get(url)
        shown = {"preview_id": preview["preview_id"]}
        other = api.send("POST", url, json={"time_zone": "UTC", **shown})
        changed = api.send("POST", url, json={"time_zone": "Asia/Tokyo", **shown}).json()

    with NodeProcess(tmp_path / "data") as engine, Api(engine.port, retries=True) as api:
        kept = api.get(f"http://127.0.0.1:{engine.port}/view/v1/time-zone")

    assert [it["code"] for it in deployed["warnings"]] == ["NO_TIME_ZONE"]
    assert "such as Europe/Berlin" in misspelled.text
    assert (misspelled.status_code, machines_own.status_code, other.status_code) == (400, 400, 409)
    assert preview["timers"][0]["previous_due_times"] == ["2099-01-01T00:00:00Z"]
    assert preview["timers"][0]["due_times"] == ["2098-12-31T15:00:00Z"]
    assert unchanged == {"time_zone": None}
    assert changed == preview
    assert kept == {"time_zone": "Asia/Tokyo"}


@pytest.mark.product
def test_flowctl_shows_the_due_times_and_changes_the_zone(tmp_path):
    with NodeProcess(tmp_path / "data") as engine, Api(engine.port, retries=True) as api:
        api.deploy(model(chain(node("startEvent", "start", NEW_YEAR), node("userTask", "review"))))

        def run(*arguments):
            return CliRunner().invoke(Flowctl(engine.port), ["time-zone", CLUSTER_ID, *arguments]).output

        assert "With the change:    2098-12-31T15:00:00Z" in run("Asia/Tokyo", "--dry-run")
        run("Asia/Tokyo")
        assert run() == "UTC (not chosen)\n"
        assert "now run in Asia/Tokyo" in run("Asia/Tokyo", "--yes")
        assert run() == "Asia/Tokyo\n"


@pytest.mark.product
def test_each_cell_has_the_zone_when_the_change_is_confirmed(tmp_path):
    with Cells(tmp_path, "--view", "yes") as cells:
        cells.wait_until_healthy()
        with Api(cells.nodes[1].port, retries=True) as api:
            api.deploy(line(node("intermediateCatchEvent", "wait", NEW_YEAR)))

            api.choose_zone("Asia/Tokyo")
            for partition in (1, 2):
                cells.create_on(partition)

            assert [it["dueDate"] for it in api.get("job")] == ["2098-12-31T15:00:00.000+0000"] * 2
