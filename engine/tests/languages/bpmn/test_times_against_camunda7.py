"""Around both changes of summer time, timers and task dates are due when a real Camunda 7.24.0 says."""

import json
from datetime import datetime

import pytest
from flowplane_engine.languages.bpmn.times import next_due, read_cycle
from flowplane_engine.languages.feel import Context, EvaluationError
from flowplane_engine.languages.juel import JuelExpression
from flowplane_engine.languages.local_times import add_as_calendar, add_as_joda, find_due
from tests.core.camunda7.build import line, node
from tests.node.camunda7.client import AS_JSON, Api, typed
from tests.servers.camunda7 import TIME_ZONE, running_camunda7

pytestmark = pytest.mark.servers

PROBE = line(
    node("serviceTask", "evaluate", c_expression="${probe.evaluate(execution, texts)}"), node("receiveTask", "wait")
)
MINUTE_MS = 60_000
DAY_MS = 1440 * MINUTE_MS
# Berlin's clocks change at these times.
CHANGES = [int(datetime.fromisoformat(it).timestamp()) * 1000 for it in ("2027-03-28T01:00Z", "2027-10-31T01:00Z")]
# These times are near a change, or days, a week or a month away from one.
TIMES = [
    change + days * DAY_MS + minutes * MINUTE_MS
    for change in CHANGES
    for days in (-273, -31, -28, -7, -1, 0, 1, 7)
    for minutes in (-130, -90, -30, 0, 30, 90, 600)
]
CYCLES = [
    *("0 0 9 * * ?", "0 30 2 * * ?", "0 0 2 * * ?", "0 0 3 * * ?", "0 0 0 * * ?", "0 0 9 ? * MON-FRI", "0 30 0 L * ?"),
    *("0 0/30 * * * ?", "0 15 * * * ?", "0 30 1-3 * * ?", "0 0 0/2 * * ?", "@daily", "@hourly"),
    *("R/2020-01-01T09:00:00/P1D", "R/2020-07-01T02:30:00/P1D", "R/2027-03-26T02:30:00/P1D", "R/2025-07-01/P7D"),
    *("R/2027-10-01T02:30:00/P1D", "R/2027-01-01T09:00:00Z/P1D", "R/2027-01-01T09:00:00/PT24H"),
    *("R/2027-01-01T09:00:00/P1DT1H", "R/2026-01-31T00:30:00/P1M", "R/2026-08-28T02:30:00/P1M"),
    *("R/P1D/2028-03-30T09:00:00", "R/2027-01-01T09:00:00/2027-01-02T09:00:00", "R/2027-01-01/2027-02-03T05:00:00"),
]


@pytest.fixture(scope="module")
def theirs():
    with running_camunda7({"camunda.bpm.history-level": "none"}) as client, Api(client.base_url.port) as api:
        api.deploy(PROBE)
        yield api


def ask(theirs, expressions):
    """Return the value of each expression, or None where it fails."""
    texts = typed("Object", json.dumps(expressions), objectTypeName="java.util.ArrayList", **AS_JSON)
    found = theirs.variables(theirs.start("process", variables={"texts": texts}))
    return [found.get(f"result{position}", {}).get("value") for position in range(len(expressions))]


def resolve(theirs, calendar, text, times):
    return ask(theirs, [f"${{probe.resolve('{calendar}', '{text}', {time}).time}}" for time in times])


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("text", CYCLES)
def test_a_cycle_has_the_same_times(theirs, text, change):
    now = change - (200 * MINUTE_MS if text.split()[2:3] == ["*"] or text == "@hourly" else 3 * DAY_MS // 2)
    schedule = read_cycle(text, now, is_camunda7=True, zone=TIME_ZONE)
    times = [schedule.due]
    for _ in range(24):
        times.append(next_due(schedule.interval, times[-1], times[-1]))

    # Camunda 7 finds the next time from the moment at which a job runs.
    assert times == resolve(theirs, "cycle", text, [now, *(time + 50 for time in times[:-1])])


@pytest.mark.parametrize("text", ["P1D", "P7D", "PT24H", "P1M", "P9M", "P273D", "P1Y", "P1DT2H", "P1M3D", "PT1H"])
@pytest.mark.parametrize(("calendar", "add"), [("duration", add_as_calendar), ("dueDate", add_as_joda)])
def test_a_duration_ends_at_the_same_time(theirs, calendar, add, text):
    assert [find_due(text, time, TIME_ZONE, add) for time in TIMES] == resolve(theirs, calendar, text, TIMES)


@pytest.mark.parametrize("text", ["2027-07-01", "2027-01-01T08:00", "2027-10-31T02:30:00", "2027-07-01T08:00:00Z"])
def test_a_date_is_the_same_time(theirs, text):
    assert [find_due(text, 0, TIME_ZONE)] == resolve(theirs, "dueDate", text, [0])


@pytest.mark.parametrize(
    "call",
    [
        *("plusDays(1)", "minusDays(1)", "plusWeeks(1)", "plusMonths(1)", "plusHours(24)", "plusDays(0)"),
        *("withHourOfDay(2)", "withMinuteOfHour(5)", "withDayOfMonth(28)", "withTime(2, 30, 0, 0)"),
        *("withTimeAtStartOfDay()", "toDate()", "toString('EEE HH:mm z Z ZZ')", "getDayOfWeek()"),
    ],
)
def test_a_date_time_has_the_same_results(theirs, call):
    def evaluate(text):
        try:
            return JuelExpression(text).evaluate_text(Context({}, 0, zone=TIME_ZONE))
        except EvaluationError:
            return None

    texts = [f"${{'='.concat(dateTime().withMillis({time}).{call})}}" for time in TIMES]

    assert list(map(evaluate, texts)) == ask(theirs, texts)
