"""What a region says to its operator reaches the operator site, and no page or response for the team."""

import pytest

from common.errors import Permanent, Temporary
from provisioning import services
from provisioning.domain.operator_notes import TEAM_TEXTS, with_note, without_notes, word_error
from provisioning.domain.spec import ReleaseState
from provisioning.errors import NoCapacity, PortTaken, RegionUnreachable, ReleaseUnavailable
from tests.console.pages import page, text_of
from tests.operator_site.conftest import operator, site
from tests.operator_site.pages import page_of
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_healthy, latest_operation, reconcile_now

__all__ = ["operator", "site"]

ADVICE = "Mount /srv/region again."


def test_notes_are_removed_wherever_they_stand_and_whatever_they_hold():
    message = f"Node 1: {with_note('Down.', 'a » b')} {with_note('Full.', with_note('c', 'd'))} Rolled back."
    assert without_notes(message) == "Node 1: Down. Full. Rolled back."
    assert without_notes(with_note("Down.", ADVICE)[:-5]) == "Down."


def test_a_region_may_word_the_teams_text_itself():
    assert without_notes(word_error("stalled", with_note("Restore a backup.", ADVICE))) == "Restore a backup."


@pytest.mark.parametrize("error", [Temporary, Permanent, RegionUnreachable, NoCapacity, PortTaken, ReleaseUnavailable])
def test_a_failing_resize_has_a_text_for_each_reader(alice, region, api, error):
    cluster = create_healthy(alice, cluster_request())
    operation = services.resize_cluster(actor=alice.actor, cluster_id=cluster.pk, size="small-plus")
    region.faults["observe"] = [error(ADVICE)]
    reconcile_now(cluster)

    for path in ("operations", "clusters"):
        text = api(alice).get(f"/api/v1/{path}").text
        assert (TEAM_TEXTS[error.code] in text, ADVICE in text) == (True, False), path
    operation.refresh_from_db()
    assert ADVICE in operation.error_message


def test_a_missing_release_is_explained_only_to_operators(alice, region):
    cluster = services.create_cluster(actor=alice.actor, request=cluster_request()).cluster
    for _ in range(2):
        region.release, region.release_detail = ReleaseState.FAILED, ADVICE
        reconcile_now(cluster)
        assert latest_operation(cluster, alice).waits_for == TEAM_TEXTS["release_unavailable"]


def test_only_the_operator_site_shows_why_a_backup_failed(alice, region, browser, site):
    cluster, session = create_healthy(alice, cluster_request()), browser(alice)
    operation = services.back_up_cluster(actor=alice.actor, cluster_id=cluster.pk)
    region.faults["observe"] = [Permanent(ADVICE)]
    reconcile_now(cluster)

    rows = {"cluster": cluster, "operation": operation, "backup": cluster.backups.get()}
    for url in (*(page(name, row.pk) for name, row in rows.items()), page("notifications"), "/api/v1/backups"):
        text = text_of(session, url)
        assert (TEAM_TEXTS["stalled"] in text, ADVICE in text) == (True, False), url
    for row in rows.values():
        assert ADVICE in text_of(site, page_of(row)), row
