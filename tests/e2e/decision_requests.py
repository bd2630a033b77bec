"""Sends canaries through the pages and routes of the decision that the REST client has evaluated."""


def try_decision(view, customer, cluster_id, canaries):
    (result, *_) = view.expect(200, "GET", "decision-results?decision={REST_traffic}").json()["items"]
    decision, text = f"decisions/{result['decision_key']}", canaries["request text"]
    listed = f"decision-results?decision={result['decision_id']}"
    for path in ("decisions", decision, listed, f"decision-results/{result['key']}"):
        assert canaries["REST traffic"] in view.expect(200, "GET", path).text
        assert canaries["REST traffic"] in customer.page(f"/clusters/{cluster_id}/view/{path}")
    view.expect(200, "POST", f"{decision}/try", {"variables": {text: text}})
    view.expect(400, "POST", f"{decision}/try", {"variables": text})
    view.submit(decision, variables=f'note = "{text}"')
