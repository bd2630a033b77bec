"""Terms cover their period, whatever changed when."""

from datetime import timedelta
from itertools import pairwise

from hypothesis import given
from hypothesis import strategies as st

from billing.pricing.timeline import NEVER, PlanSpan, Timeline
from tests.billing.rows import LONG_AGO, NOVEMBER

moments = st.integers(-(10**6), 4 * 10**6).map(lambda seconds: NOVEMBER.since + timedelta(seconds=seconds))


@given(st.lists(st.tuples(moments, st.sampled_from(["free", "team"]))))
def test_terms_have_no_gap_and_are_cut_only_where_something_changes(changes):
    plans = [PlanSpan(slug, slug, None, until) for until, slug in [*sorted(changes), (NEVER, "free")]]
    parts = Timeline(LONG_AGO, plans, {}, {}, []).cut(NOVEMBER)
    assert (parts[0].since, parts[-1].until) == (NOVEMBER.since, NOVEMBER.until)
    for earlier, later in pairwise(parts):
        assert earlier.since < earlier.until == later.since
        assert earlier.plan_name != later.plan_name
