"""Each operation meets each fault under load: no loss or outage goes unreported, and no report is false."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from embedded.setup import CHECKOUT
from tests.pairs.evidence import LASTING_FAULT
from tests.pairs.experiment import OPERATIONS, OPERATIONS_WITHOUT_NODE, run_pair
from tests.pairs.faults import FAULTS
from tests.pairs.installation import Pair, installation_for
from tests.pairs.judge import judge, list_spans

pytestmark = [pytest.mark.faults, pytest.mark.engine, pytest.mark.timeout(1800)]

PAIRS = [
    Pair(operation, fault)
    for fault in FAULTS
    for operation in (OPERATIONS_WITHOUT_NODE if fault == LASTING_FAULT else OPERATIONS)
]
IN_SUITE = {
    Pair("move", "store_down"),
    Pair("upgrade", "two_folders"),
    Pair("backup", "killed_worker"),
    Pair("revocation", LASTING_FAULT),
}
# A pair mostly waits.
PAIRS_AT_ONCE = 5
LOGS = CHECKOUT / "build" / "test-reports" / "pairs"
ROW = "{:<24}{:<11}{:>13}{:>6}{:>11}  {:<10}{:<8}{}"


@pytest.fixture(scope="module")
def runs(request):
    """Start all selected pairs, and print their table afterwards."""
    pairs = [item.callspec.params["pair"] for item in request.session.items if item.path == request.path]
    LOGS.mkdir(parents=True, exist_ok=True)
    with installation_for(pairs) as installation, ThreadPoolExecutor(PAIRS_AT_ONCE) as pool:
        started = {}
        for pair in pairs:
            log = LOGS / f"{pair}.log"
            log.unlink(missing_ok=True)
            started[pair] = pool.submit(run_pair, installation, pair, log)
        yield started
        pool.shutdown(cancel_futures=True)
    print("\n" + ROW.format("pair", "operation", "acknowledged", "lost", "outage (s)", "remedy", "reports", "alerts"))
    for pair, run in started.items():
        print(f"{pair} did not finish." if run.cancelled() or run.exception() else format_row(pair, run.result()))


def format_row(pair, evidence):
    outage_seconds = max((end - start for start, end in list_spans(evidence, is_served=False)), default=0)
    return ROW.format(
        str(pair),
        evidence.state,
        len(evidence.acknowledged),
        len(evidence.lost),
        round(outage_seconds),
        ", ".join(evidence.remedies),
        "WRONG" if judge(evidence) else "true",
        ", ".join(sorted(alert.removeprefix("Flowplane") for alert in evidence.alerts)),
    )


@pytest.mark.parametrize(
    "pair", [pytest.param(pair, id=str(pair), marks=() if pair in IN_SUITE else pytest.mark.chaos) for pair in PAIRS]
)
def test_flowplane_reports_what_clients_saw(runs, pair):
    problems = judge(runs[pair].result())
    assert not problems, f"{' '.join(problems)} See {LOGS / str(pair)}.log."
