"""From sign-up to finished work in a real browser, without a terminal. The tests share a member and her cluster."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest
from playwright.sync_api import expect

from tests.e2e.agent_steps import AgentSteps
from tests.e2e.application_steps import NAMESPACES, ApplicationSteps
from tests.e2e.camunda7_steps import report_in_browser
from tests.e2e.choice_steps import type_choices
from tests.e2e.cluster_figures import read_figures
from tests.e2e.decision_pages import check_tabs_and_decisions
from tests.e2e.deploying import drop_preview_and_download, replay_and_deploy
from tests.e2e.editor_runs import RunSteps
from tests.e2e.editor_steps import EditorSteps
from tests.e2e.form_steps import (
    FormUser,
    fill_in_forms,
    meet_a_changed_list,
    open_hostile_form,
    reload_a_draft_whose_list_has_changed,
    save_a_changed_list,
    save_beside_a_changed_list,
    skip_broken_form,
)
from tests.e2e.list_steps import name_new_process, stay_in_a_saved_view
from tests.e2e.locale_steps import change_many_amounts, fill_in_by_locale
from tests.e2e.migration_steps import map_renew_and_migrate
from tests.e2e.page_checks import PageChecker
from tests.e2e.sample_pages import run_and_remove_sample
from tests.e2e.story_journey import follow_story
from tests.e2e.task_journey import work_through_a_group
from tests.e2e.task_queue_steps import leave_a_task_unfinished, work_through_a_queue
from tools.bench.first_work import finish_first_order
from tools.screenshots.tour import BrowserUser, browser

pytestmark = [pytest.mark.browser, pytest.mark.engine, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def ada(stack):
    with browser() as context:
        ada = BrowserUser(context.pages[0], stack.public_url)
        ada.sign_up()
        ada.read_mail()
        ada.confirm()
        ada.create_organization("Lantern Books")
        yield ada


@pytest.fixture(scope="module")
def cluster_id(stack, ada):
    ada.preview_cluster("shop")
    cluster_id = ada.create_cluster()
    ada.wait_for_phase("healthy")
    yield cluster_id
    ada.page.goto("about:blank")
    stack.customer_with(ada.page.context.cookies()).delete_cluster(cluster_id)


@pytest.fixture
def checker(ada):
    checker = PageChecker(ada)
    yield checker
    errors, ada.errors = ada.errors, []
    assert (checker.findings, errors) == ([], [])


def test_from_sign_up_to_a_completed_instance_with_a_decision_and_a_user_task(ada, cluster_id, checker):
    """It comes first, because it needs a new cluster."""
    finish_first_order(ada)
    ada.page.get_by_role("link", name="Run again").click()
    # The field is on the page before its text is.
    expect(ada.page.get_by_label("Variables")).to_have_value('orderId = "B-1"\namount = 1200\ncustomer = "Grace"\n')
    checker.check()


def test_the_sample_shop_runs_and_is_removed(ada, cluster_id, checker):
    run_and_remove_sample(ada, cluster_id, checker)


def test_a_folder_gets_its_migration_report(ada, cluster_id, checker, tmp_path):
    report_in_browser(ada, cluster_id, checker, tmp_path)


def test_dropped_files_are_previewed_and_deployed_unchanged(ada, cluster_id, checker):
    drop_preview_and_download(ada, cluster_id, checker)


def test_a_preview_replays_instances_and_still_deploys(stack, ada, cluster_id, checker):
    replay_and_deploy(ada, stack.customer_with(ada.page.context.cookies()), cluster_id, checker)


def test_steps_are_mapped_on_two_diagrams_and_a_job_is_renewed(ada, cluster_id, checker):
    map_renew_and_migrate(ada, cluster_id, checker)


def test_a_groups_task_is_claimed_on_a_phone(ada, cluster_id, checker):
    work_through_a_group(ada, cluster_id, checker)


def test_a_queue_of_tasks_is_worked_through(ada, cluster_id, checker):
    work_through_a_queue(FormUser(ada, cluster_id), checker)


def test_unfinished_entries_outlast_a_postponement_and_a_handover(ada, cluster_id, checker):
    leave_a_task_unfinished(FormUser(ada, cluster_id), checker)


def test_an_instance_tells_its_story(ada, cluster_id, checker, tmp_path):
    follow_story(ada, cluster_id, checker, tmp_path)


def test_tabs_and_decisions(ada, checker, cluster_id):
    check_tabs_and_decisions(ada, checker, cluster_id)


def test_the_list_and_the_overview_load_their_figures(ada, cluster_id, checker):
    read_figures(ada, cluster_id, checker)


def test_forms_keep_every_value_and_run_no_script(ada, cluster_id, checker):
    user = FormUser(ada, cluster_id)
    fill_in_forms(user, checker)
    open_hostile_form(user)
    skip_broken_form(user)


@pytest.mark.parametrize(
    "steps",
    [meet_a_changed_list, save_a_changed_list, save_beside_a_changed_list, reload_a_draft_whose_list_has_changed],
)
def test_a_form_notices_that_its_list_has_changed(ada, cluster_id, steps):
    steps(FormUser(ada, cluster_id))


@pytest.mark.parametrize("locale", ["de-DE", "en-US"])
def test_forms_read_numbers_and_dates_by_the_locale(ada, cluster_id, locale):
    def work(cookies):
        with browser(locale=locale) as context:
            context.add_cookies(cookies)
            user = BrowserUser(context.pages[0], ada.public_url)
            fill_in_by_locale(FormUser(user, cluster_id), locale)
            assert user.errors == []

    # A thread can run only one Playwright.
    with ThreadPoolExecutor() as pool:
        pool.submit(work, ada.page.context.cookies()).result()


def test_a_typed_choice_is_submitted_or_refused(ada, cluster_id):
    type_choices(FormUser(ada, cluster_id))


def test_a_bulk_change_shows_old_and_new_values(ada, cluster_id, checker):
    change_many_amounts(FormUser(ada, cluster_id), checker)


def test_models_are_edited_deployed_and_zoomed(ada, cluster_id, checker):
    steps = EditorSteps(ada, cluster_id, checker)
    steps.zoom(steps.edit_process())
    steps.edit_decision()
    steps.edit_form()


def test_drafts_are_checked_linked_and_deployed_together(ada, cluster_id, checker):
    steps = ApplicationSteps(ada, cluster_id, checker)
    steps.wait_for_view()
    steps.draft_decision()
    steps.draft_form()
    steps.link_and_deploy_together()
    steps.use_connectors()


def test_the_editor_keeps_the_dialect_and_the_settings_of_other_products(ada, cluster_id, checker):
    steps = ApplicationSteps(ada, cluster_id, checker)
    steps.wait_for_view()
    for product in NAMESPACES:
        steps.keep_dialect(product)
    steps.keep_dialect_without_settings()
    steps.refuse_to_lose_a_setting()


def test_a_model_runs_in_the_editor_and_plays_again_after_an_edit(ada, cluster_id, checker):
    steps = RunSteps(ada, cluster_id, checker)
    steps.run_to_the_end()
    steps.step_back_and_correct()
    steps.insert_a_step()
    steps.remove_a_step()


def test_a_test_run_takes_answers_for_called_processes_and_incidents(ada, cluster_id, checker):
    RunSteps(ada, cluster_id, checker).answer_every_kind()


def test_a_test_run_has_a_way_out_of_a_broken_draft_and_of_a_loop(ada, cluster_id, checker):
    steps = RunSteps(ada, cluster_id, checker)
    steps.go_around_a_broken_draft()
    steps.step_out_of_a_loop()


def test_an_error_in_the_editor_opens_its_field(ada, cluster_id, checker):
    RunSteps(ada, cluster_id, checker).open_fields()


def test_an_action_leaves_the_reader_in_their_saved_view(ada, cluster_id, checker):
    stay_in_a_saved_view(FormUser(ada, cluster_id), checker)


def test_a_new_process_gets_an_unused_id_from_its_name(ada, cluster_id):
    first, second = (name_new_process(FormUser(ada, cluster_id), "Späte Rückgabe") for _ in range(2))
    assert 'process id="spate_ruckgabe"' in first
    assert 'process id="spate_ruckgabe_' in second


def test_an_agent_is_modelled_and_its_conversation_stays_text(ada, cluster_id, checker):
    steps = AgentSteps(ada, cluster_id, checker)
    steps.wait_for_view()
    steps.read_conversation(ada.connect_shop(cluster_id, "agent"))
    steps.use_template()
