"""Types into a searchable select and a tag list, without picking from their lists."""

from playwright.sync_api import expect

from tests.e2e.locale_steps import read_values, submit, type_text
from tests.task_forms import write_form, write_model

_OPTIONS = [{"label": it, "value": it.lower()} for it in ("Sales", "Marketing abroad", "Marketing")]
_SELECT = {"type": "select", "searchable": True, "values": _OPTIONS, "defaultValue": "sales"}
FIELDS = [
    {**_SELECT, "key": "centre", "label": "Cost centre"},
    {**_SELECT, "key": "payer", "label": "Payer"},
    {"type": "taglist", "key": "tags", "label": "Tags", "values": _OPTIONS},
]


def type_choices(ada):
    schema = write_form(FIELDS)
    key = ada.deploy(write_model("choices", schema=schema, start_schema=schema))
    ada.user.open(f"{ada.view}/start?definition={key}")
    expect(ada.form.get_by_label("Payer")).to_have_value("Sales")
    for label in ("Payer", "Tags"):
        field = ada.form.get_by_label(label, exact=True)
        type_text(ada, label, "Market")
        submit(ada)
        expect(ada.note).to_contain_text("Correct the marked fields")
        expect(ada.form.locator(".fjs-form-field-error")).to_contain_text("Enter a value from the list")
        expect(field).to_be_focused()
        expect(field).to_have_value("Market")
        field.fill("")
        field.blur()
        expect(ada.note).to_be_hidden()
    type_text(ada, "Tags", "sales")
    ada.page.keyboard.press("Tab")
    ada.form.get_by_label("Tags", exact=True).fill("Marketing")
    ada.page.keyboard.press("Escape")
    type_text(ada, "Cost centre", "Marketing")
    submit(ada)
    ada.page.wait_for_url("**/instances/*")

    values = read_values(ada, ada.open_newest_task(), "centre", "payer", "tags")
    assert values == ["marketing", None, ["sales", "marketing"]]
