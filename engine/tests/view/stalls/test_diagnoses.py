"""A stall's sentences use what the view knows."""

import pytest
from tests.languages.bpmn.build import catch, end, message, process, service_task, start
from tests.view.scenario import ViewScenario, run_for_a_while

PAYMENT = process(start(), service_task("pay"), end())


@pytest.mark.parametrize(
    ("name", "key", "facts"),
    [
        ("signed", "a-5", "“a-5” was sent, and “A-5” is awaited"),
        ("signed", "A_005 ", "and “A-5” is awaited"),
        ("signed", "5.0", "and “A-5” is awaited"),
        ("signed", "A-6", "1 subscription, with keys such as “A-5”"),
        ("signed", "A-5", "had expired before"),
        ("Singed", "A-5", "the similar name “signed”"),
    ],
)
def test_lost_messages_are_compared_with_what_is_awaited(name, key, facts):
    shop = ViewScenario(process(start(), catch("signed", message("signed", "=id")), end()))
    for _ in range(3):
        shop.publish(name, key)
    shop.start({"id": "A-5"})
    (stall,) = shop.ask("stalls")["items"]
    assert facts in stall["explanation"]
    assert stall["summary"].startswith("Nobody waits") == (name != "signed")


def test_a_worker_for_a_similar_type_is_named():
    shop = ViewScenario(PAYMENT)
    shop.start()
    shop.wait(3600)
    shop.see_worker("Pay")
    assert "the similar type “Pay”" in shop.ask("stalls")["items"][0]["explanation"]


def test_a_long_wait_names_the_jobs_last_failure():
    shop = ViewScenario(PAYMENT)
    run_for_a_while(shop)
    shop.start()
    shop.do(shop.engine.fail_job, shop.take("pay")[0].key, 2, 3_600_000, "Bank is down")
    shop.wait(600)
    assert shop.ask("stalls")["items"][0]["advice"].endswith("failed with: Bank is down")
