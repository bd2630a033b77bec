"""Types and pastes numbers, dates and times into a start form and a task's form, in a browser with some locale."""

import json

from playwright.sync_api import expect

from tests.task_forms import write_form, write_model
from tests.views import MODEL

_TIME = {"timeInterval": 15, "use24h": True, "timeSerializingFormat": "no_timezone"}
FIELDS = [
    {"type": "textfield", "key": "source", "label": "Source"},
    {"type": "number", "key": "amount", "label": "Amount", "decimalDigits": 2, "validate": {"max": 9000}},
    {"type": "expression", "key": "twice", "expression": "=amount * 2", "computeOn": "change"},
    {"type": "datetime", "subtype": "date", "key": "day", "dateLabel": "Day"},
    {"type": "datetime", "subtype": "time", "key": "hour", "timeLabel": "Hour", **_TIME},
    {"type": "datetime", "subtype": "datetime", "key": "due", "dateLabel": "Due on", "timeLabel": "Due at", **_TIME},
]
REFUSED = {
    "de-DE": {"Amount": ("1,234.50", "1.5", "12 kg"), "Day": ("31.02.2030", "3/4/2030"), "Hour": ("14:37",)},
    "en-US": {"Amount": ("1.234,50", "1,5", "0,500"), "Day": ("13/1/2030", "3/4/30"), "Hour": ("2:30 p.m.",)},
}
TYPED = {
    "de-DE": {"Amount": "1.234,50", "Hour": "14:30", "Day": "3.4.2030"},
    "en-US": {"Amount": "1,234.50", "Hour": "2:30 pm", "Day": "4/3/2030"},
}
PASTED = {
    "de-DE": {"Amount": "\u22121.500", "Day": "2030-05-06", "Due on": "07.08.2030", "Due at": "9.15"},
    "en-US": {"Amount": " -1,500 ", "Day": "2030-05-06", "Due on": "08/07/2030", "Due at": "9:15 AM"},
}


def type_text(ada, label, text):
    field = ada.form.get_by_label(label, exact=True)
    field.press("Control+a")
    field.press_sequentially(text)


def paste_text(ada, label, text):
    ada.form.get_by_label("Source").fill(text)
    for name, key in (("Source", "Control+x"), (label, "Control+v")):
        field = ada.form.get_by_label(name, exact=True)
        field.press("Control+a")
        field.press(key)


def submit(ada):
    # The button moves when a calendar closes, so a click could miss it.
    ada.page.locator("form:has(#model-form) .button.main").press("Enter")


def read_values(ada, task, *names):
    values = {it["name"]: json.loads(it["value"]) for it in ada.call(f"{task}/form")["variables"]}
    return [values[it] for it in names]


def enter_refused(ada, locale, enter):
    for label, texts in REFUSED[locale].items():
        field = ada.form.get_by_label(label, exact=True)
        for text in texts:
            enter(ada, label, text)
            submit(ada)
            expect(ada.note).to_contain_text("Correct the marked fields")
            expect(ada.form.locator(".fjs-form-field-error")).to_contain_text("Enter a")
            expect(field).to_be_focused()
            expect(field).to_have_value(text)
            field.fill("")
            field.blur()
            expect(ada.note).to_be_hidden()


def fill_in_by_locale(ada, locale):
    schema = write_form(FIELDS)
    key = ada.deploy(write_model(f"amounts-{locale}", schema=schema, start_schema=schema))
    ada.user.open(f"{ada.view}/start?definition={key}")
    enter_refused(ada, locale, type_text)
    for label, text in TYPED[locale].items():
        type_text(ada, label, text)
    submit(ada)
    ada.page.wait_for_url("**/instances/*")

    task = ada.open_newest_task()
    assert read_values(ada, task, "amount", "twice", "day", "hour") == [1234.5, 2469, "2030-04-03", "14:30"]
    expect(ada.form.get_by_label("Amount")).to_have_value({"de-DE": "1234,5", "en-US": "1234.5"}[locale])
    enter_refused(ada, locale, paste_text)
    ada.form.get_by_label("Due on").click()
    ada.form.locator(".flatpickr-calendar.open .today").click()
    submit(ada)
    expect(ada.note).to_contain_text("Correct the marked fields")
    expect(ada.form.get_by_text("Date and time must both be entered.")).to_be_visible()
    expect(ada.form.get_by_label("Due on")).to_be_focused()
    for label, text in PASTED[locale].items():
        paste_text(ada, label, text)
    submit(ada)
    ada.page.wait_for_url("**/tasks")
    assert read_values(ada, task, "amount", "day", "hour", "due") == [-1500, "2030-05-06", None, "2030-08-07T09:15"]


def change_many_amounts(ada, checker):
    page = ada.page
    key = ada.deploy(MODEL.format(process_id="texts", revision=1))
    for amount in ("70.25", "80.75", "12,5"):
        ada.call("instances", definition_key=key, variables={"order": "o-1", "amount": amount})
    ada.user.open(f"{ada.view}/repairs/new/set_variables?process=texts")
    page.locator("#id_name").fill("amount")
    for value, text in (("12.5", "The old values differ"), ("=number(amount)", "gives no value")):
        page.locator("#id_value").fill(value)
        page.get_by_role("button", name="Set variable").click()
        expect(page.get_by_text(text)).to_be_visible()
        checker.check()
    page.get_by_role("button", name="Set variable").click()
    expect(page.locator("h1")).to_contain_text("Change of variables")
