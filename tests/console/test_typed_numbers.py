"""Each input for a number reads it as the browser's locale does, or refuses it."""

from datetime import UTC, datetime
from decimal import Decimal

import pytest
from django import forms
from django.contrib import admin
from django.db.models import IntegerField
from django.http import QueryDict
from django.test import RequestFactory

from billing.admin.exchange import RateField
from billing.admin.fields import AmountField
from console.times import UnreadableTime, parse_time
from console.workflows.instances.filters import InstanceFilterForm
from console.workflows.integrations.export_forms import TracesForm
from console.workflows.modelling.cluster_variables import ClusterVariableForm
from console.workflows.repairs.repair_forms import RetryForm
from console.workflows.typed_variables import VariablesField, read_variables, write_variables
from tenants.typed_numbers import NumberLocaleMiddleware, WholeNumberField

GERMAN = "de-DE,de;q=0.9,en;q=0.8"
AMERICAN = "en-US,en;q=0.9"


def read_in(languages, read):
    try:
        return NumberLocaleMiddleware(lambda _: read())(RequestFactory(headers={"Accept-Language": languages}).get("/"))
    except forms.ValidationError:
        return None


@pytest.mark.parametrize(
    ("field", "text", "german", "american"),
    [
        (RetryForm.base_fields["retries"], "1.000", 1000, None),
        (WholeNumberField(), "1,500", None, 1500),
        (WholeNumberField(), "1,5", None, None),
        (WholeNumberField(), "1.234,500", None, None),
        (WholeNumberField(), "2 000 000", 2_000_000, 2_000_000),
        (RateField(), "1,500", Decimal("1.5"), None),
        (RateField(), "1.500", None, Decimal("1.5")),
        (AmountField("EUR"), "€1,500", None, 150_000),
        (AmountField("EUR"), "1.234,50", 123_450, 123_450),
        (AmountField("KWD"), "1.500", None, 1500),
        (AmountField("KWD"), "1,500", 1500, None),
        (VariablesField(), "a = 1.500", None, '{"a":1.500}'),
    ],
)
def test_a_number_is_read_by_the_locale_or_refused(field, text, german, american):
    assert [read_in(it, lambda: field.clean(text)) for it in (GERMAN, AMERICAN)] == [german, american]


@pytest.mark.parametrize("languages", [GERMAN, AMERICAN, "", "*", "xx-YY", "de-US"])
def test_what_a_page_fills_in_is_read_back(languages):
    def read_back():
        for field, value in ((RateField(), Decimal("1.135")), (AmountField("KWD"), 1135)):
            assert field.clean(field.prepare_value(value)) == value
        return read_variables(write_variables('{"a":1.135}'))

    assert read_in(languages, read_back) == '{"a":1.135}'


def test_a_filter_refuses_german_thousands():
    assert "1234 or 1.2340" in read_in(GERMAN, lambda: InstanceFilterForm(QueryDict("variable=a>1.234"), ()).problem)


@pytest.mark.parametrize("form", [RetryForm, ClusterVariableForm])
@pytest.mark.parametrize(
    ("text", "advice"),
    [("1.500", "1500 or 1.50"), ("12,5", "like 1234.5"), ("1.234,50", "like 1234.5"), ('{"a":1,"a":2}', "twice")],
)
def test_a_json_value_with_two_readings_is_refused_with_advice(form, text, advice):
    assert advice in read_in(GERMAN, lambda: str(form({"name": "a", "value": text}).errors.get("value")))


def test_the_operator_site_has_no_number_input_of_the_browser():
    pages = list(admin.site._registry.values())
    pages += [
        inline(it.model, admin.site) for it in pages for inline in it.inlines if inline.form is not forms.ModelForm
    ]
    fields = {
        str(column): it.formfield_for_dbfield(column, None)
        for it in pages
        for column in it.opts.fields
        if isinstance(column, IntegerField)
    }
    assert fields
    assert [name for name, it in fields.items() if it and isinstance(it.widget, forms.NumberInput)] == []


def test_sampling_refuses_thousands_and_reads_its_own_value_back():
    field = TracesForm.base_fields["sampling"]
    assert read_in(GERMAN, lambda: field.clean("1.000 %")) is None
    assert read_in(AMERICAN, lambda: field.clean("1,000")) is None
    assert read_in(GERMAN, lambda: field.clean("1,125")) == 0.01125
    assert read_in(GERMAN, lambda: field.clean(field.write(0.01125))) == 0.01125


@pytest.mark.parametrize(("languages", "day"), [(AMERICAN, "3.4.2026"), (AMERICAN, "3.4."), ("ko-KR", "03.04.26")])
def test_a_dotted_date_is_refused_if_the_locale_has_another_order(languages, day):
    def read():
        return parse_time(f"{day} 10:00", datetime(2026, 6, 1, tzinfo=UTC))

    assert read_in(GERMAN, read) == datetime(2026, 4, 3, 10, tzinfo=UTC)
    with pytest.raises(UnreadableTime, match="This date could be"):
        read_in(languages, read)
