from tools.bench.support.formatting import judge_at_least, judge_at_most


def test_a_goal_is_met_at_its_bound_and_otherwise_missed_by_the_difference():
    assert (judge_at_most(2, 2, " s"), judge_at_most(56.4, 30, " s")) == ("≤ 2 s: met", "≤ 30 s: missed by 26 s")
    assert (judge_at_least(1, 1, "x"), judge_at_least(0.49, 0.6, "x")) == ("≥ 1x: met", "≥ 0.6x: missed by 0.11x")
