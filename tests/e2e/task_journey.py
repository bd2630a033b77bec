"""An owner makes a group, and then claims and changes one of its tasks on a phone."""

from playwright.sync_api import expect

from tests.views import TASK_MODEL
from tools.screenshots.tour import PHONE


def work_through_a_group(ada, cluster_id, checker):
    page, shop = ada.page, ada.connect_shop(cluster_id, "refunds")
    shop.deploy(TASK_MODEL.format(process_id="refund", name="Approve the refund", kind="").encode())
    for assignee in (None, None, "ben.longer-name@lantern-books.example"):
        shop.start("refund", assignee=assignee, groups=["accounting"])
    ada.open("/groups")
    page.get_by_label("Name", exact=True).fill("Accounting")
    page.get_by_role("button", name="Create group").dblclick(delay=30)
    page.get_by_label("Member to add").select_option(label=ada.email)
    page.get_by_role("button", name="Add member").click()
    expect(page.get_by_text("Member added.")).to_be_visible()
    checker.check()

    ada.open("/tasks")
    expect(page.get_by_role("button", name="Claim").first).to_be_visible()
    checker.check()
    ada.overflow(PHONE)
    ada.open(groups_tasks := f"/clusters/{cluster_id}/view/tasks?list=groups")
    page.get_by_role("button", name="Claim Approve the refund").first.click()
    expect(page.get_by_text("The task is yours.")).to_be_visible()
    page.get_by_role("link", name="Hand over or change").click()
    checker.check()
    page.get_by_label("Due").fill("2020-01-31T09:30")
    page.get_by_label("Priority").fill("80")
    page.get_by_role("button", name="Save task").click()
    expect(page.get_by_text("Task saved.")).to_be_visible()
    ada.open(groups_tasks)
    expect(page.locator(".task-rows tbody tr").first).to_contain_text("Overdue")
    checker.check()
