"""A member works through a queue of tasks with forms, in the dark theme and with a second tab."""

from playwright.sync_api import expect

from tests.task_forms import write_form, write_model

DAY = {"type": "datetime", "subtype": "date", "key": "day", "dateLabel": "Day"}
_DUE = {"type": "datetime", "subtype": "datetime", "key": "due", "dateLabel": "Due on", "timeLabel": "Due at"}
_DUE |= {"timeInterval": 15, "use24h": True, "timeSerializingFormat": "no_timezone", "validate": {"required": True}}
_IS_READABLE = """(day) => {
  const { color, backgroundColor } = getComputedStyle(day);
  const mark = document.querySelector(".fjs-powered-by").getBoundingClientRect();
  return color !== backgroundColor && !backgroundColor.startsWith("rgba")
    && mark.top >= day.closest(".flatpickr-calendar").getBoundingClientRect().bottom;
}"""


def work_through_a_queue(ada, checker):
    page = ada.page
    key = ada.deploy(write_model("queue", schema=write_form([DAY])))
    for customer in ("Grace", "Linus"):
        ada.call("instances", definition_key=key, variables={"customer": customer, "day": "2030-01-15"})
    ada.user.open(f"{ada.view}/tasks?list=all&process=queue")
    page.get_by_text("Choose columns").click()
    page.get_by_label("Column 1").fill("customer")
    page.get_by_role("button", name="Save columns").click()
    expect(page.locator("td.column")).to_have_text(["Grace", "Linus"])
    checker.check()

    page.locator(".task-rows tbody th a").first.click()
    expect(page.locator("#model-form[data-shown]")).to_be_visible()
    page.emulate_media(color_scheme="dark")
    ada.form.get_by_label("Day", exact=True).click()
    expect(chosen := ada.form.locator(".flatpickr-day.selected")).to_be_visible()
    assert chosen.evaluate(_IS_READABLE)
    chosen.click()
    with page.context.new_page() as other:
        other.goto(page.url)
        page.get_by_role("button", name="Complete and open next").click()
        expect(page.get_by_text("This is the next one.")).to_be_visible()
        expect(other.get_by_text("completed this task in another tab")).to_be_visible()
        expect(other.get_by_role("button", name="Complete task")).to_have_count(0)
    expect(page.locator("#model-form[data-shown]")).to_be_visible()
    checker.check()
    ada.submit()
    expect(page.get_by_text("No other task in this list waits for you.")).to_be_visible()


def leave_a_task_unfinished(ada, checker):
    """Another tab has no copy of the entries, so it shows what a colleague would get from the cluster."""
    page = ada.page
    fields = [
        {"type": "textfield", "key": "note", "label": "Note"},
        {"type": "filepicker", "key": "scan", "label": "Scan"},
        _DUE,
        DAY,
    ]
    ada.call("instances", definition_key=ada.deploy(write_model("unfinished", schema=write_form(fields))))
    task = ada.open_newest_task()
    ada.form.get_by_label("Note").fill("Half")
    ada.form.get_by_label("Scan").set_input_files({"name": "scan.txt", "mimeType": "text/plain", "buffer": b"paid"})
    page.get_by_label("New comment").fill("Waiting for the supplier")
    page.get_by_role("button", name="Add comment").click()
    expect(page.locator("#comments .said")).to_have_text("Waiting for the supplier")
    day = ada.form.get_by_label("Day", exact=True)
    day.fill("2030-02")
    page.get_by_role("link", name="Save for later").press("Enter")
    expect(page.get_by_text("except for an incomplete date")).to_be_visible()
    day.fill("2030-02-03")
    ada.form.get_by_label("Note").focus()
    expect(page.get_by_text("except for an incomplete date")).to_be_hidden()
    ada.form.get_by_label("Due on").fill("2030-02-04")
    page.get_by_role("link", name="Save for later").press("Enter")
    expect(page.get_by_text("except for an incomplete date")).to_be_visible()
    ada.form.get_by_label("Due at").fill("14:30")
    page.get_by_role("button", name="Postpone task").click()
    expect(page.get_by_text("1 task postponed.")).to_be_visible()

    ada.user.open(f"{ada.view}/tasks?list=all&process=unfinished")
    page.get_by_label("Select all these tasks").check()
    page.get_by_label("Colleague’s address").fill(ada.user.email)
    checker.check()
    page.get_by_role("button", name="Change tasks").click()
    expect(page.get_by_text("1 task handed over.")).to_be_visible()

    with page.context.new_page() as other:
        other.goto(f"{ada.user.public_url}{ada.view}/{task}")
        note = other.frame_locator("#model-form iframe").get_by_label("Note")
        expect(note).to_have_value("Half")
        note.fill("Whole")
        expect(other.get_by_text("Entries saved")).to_be_visible()
        other.frame_locator("#model-form iframe").get_by_label("Day", exact=True).fill("2030-02")
        note.focus()
        expect(other.get_by_text("except for an incomplete date")).to_be_visible()
    ada.open_newest_task()
    expect(ada.form.get_by_label("Note")).to_have_value("Whole")
    checker.check()
    ada.submit()
    page.wait_for_url("**/tasks")
    values = {it["name"]: it["value"] for it in ada.call(f"{task}/form")["variables"]}
    assert values["note"] == '"Whole"'
    assert values["day"] == '"2030-02-03"'
    assert values["due"] == '"2030-02-04T14:30"'
    assert "scan.txt" in values["scan"]
