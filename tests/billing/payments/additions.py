"""What localstripe lacks: several accounts, Checkout, disputes, refunds that fail, and the reasons for declines.

Each field that is made up here must exist in the types of Stripe's library.
"""

import time

import stripe

FIRST_ACCOUNT = "acct_first"
MISSING = 404, {"error": {"type": "invalid_request_error", "code": "resource_missing"}}


def typed(kind, **fields):
    assert fields.keys() <= kind.__annotations__.keys()
    assert "status" not in fields or any(
        word in str(kind.__annotations__["status"]) for word in (repr(fields["status"]), "str | None")
    )
    return fields


def refusal(code):
    return 400, {"error": {"type": "invalid_request_error", "code": code}}


def listing(rows):
    return 200, {"object": "list", "data": rows, "has_more": False}


class Additions:
    """A part of `LoopbackStripe`."""

    def reset_additions(self):
        self.account, self.owners, self.decline = FIRST_ACCOUNT, {}, {}
        self.sessions, self.disputes, self.failed_refunds = {}, [], set()

    def is_visible(self, name):
        return self.owners.get(name, self.account) == self.account

    def answer_addition(self, method, path, fields, sample):
        """Return an answer, or None for a request that localstripe can answer."""
        if not all(map(self.is_visible, [*path.split("/"), *fields.values()])):
            return MISSING
        if path.startswith("/v1/checkout/sessions"):
            return self._answer_checkout(path.split("/")[4:], fields, sample)
        if path == "/v1/account":
            return 200, sample | {"id": self.account}
        disputes = [it for it in self.disputes if it["payment_intent"] == fields.get("payment_intent")]
        if path == "/v1/disputes":
            return listing([sample["data"][0] | it for it in disputes])
        if (method, path) == ("POST", "/v1/refunds") and any(map(sum_moved, disputes)):
            return refusal("charge_disputed")
        return None

    def _answer_checkout(self, parts, fields, sample):
        if not parts:
            name, price = f"cs_{len(self.sessions)}", "line_items[0][price_data]"
            session = sample | typed(
                stripe.checkout.Session,
                id=name,
                url=f"{self.url}/checkout/{name}",
                status="open",
                amount_total=int(fields.get(f"{price}[unit_amount]", 0)),
                currency=fields.get(f"{price}[currency]"),
            )
            self.sessions[name] = session, fields
            return 200, session
        session, _ = self.sessions[parts[0]]
        if parts[1:] == ["expire"]:
            if session["status"] != "open":
                return refusal(None)
            session["status"] = "expired"
        return 200, session

    def complete(self, row, is_expanded):
        """Add to one of localstripe's objects."""
        if row.get("id") in self.failed_refunds:
            row |= typed(stripe.Refund, status="failed", failure_reason="lost_or_stolen_card")
        if row.get("last_payment_error"):
            card = {"id": row["payment_method"], "object": "payment_method"}
            row["last_payment_error"] |= typed(
                stripe.PaymentIntent.LastPaymentError, payment_method=card, **self.decline
            )
        if isinstance(row.get("latest_charge"), dict):
            row["latest_charge"] = row["latest_charge"]["id"]
        if is_expanded and row.get("latest_charge"):
            is_disputed = any(it["payment_intent"] == row["id"] for it in self.disputes)
            row["latest_charge"] = typed(
                stripe.Charge, object="charge", amount_refunded=self.sum_refunded(row["id"]), disputed=is_disputed
            )

    def sum_refunded(self, intent_id):
        refunds = [it for it in self.list("refunds") if it["payment_intent"] == intent_id]
        return sum(it["amount"] for it in refunds if it["id"] not in self.failed_refunds)

    def pay_checkout(self, url, *, is_confirmed=True):
        """Pay with a card that needs 3-D Secure, and return whether the page was still open."""
        session, fields = self.sessions[url.rpartition("/")[2]]
        if session["status"] != "open":
            return False
        prefix = "payment_intent_data[metadata]"
        form = {name.replace(prefix, "metadata"): value for name, value in fields.items() if name.startswith(prefix)}
        form |= {"amount": session["amount_total"], "currency": session["currency"], "customer": fields["customer"]}
        form |= {"payment_method": self.make_card("4000002760003184"), "confirm": "true"}
        intent = self.local("POST", "/v1/payment_intents", form)
        assert intent["status"] == "requires_action"
        if is_confirmed:
            proof = {"client_secret": intent["client_secret"], "success": "true"}
            self.local("POST", f"/v1/payment_intents/{intent['id']}/_authenticate", proof)
            session["status"] = "complete"
        return True

    def refund(self, intent_id, amount):
        """Refund in the dashboard."""
        return self.local("POST", "/v1/refunds", {"payment_intent": intent_id, "amount": amount})

    def dispute(self, intent_id, amount, *, is_inquiry=False):
        row = typed(
            stripe.Dispute,
            id=f"dp_{len(self.disputes)}",
            payment_intent=intent_id,
            amount=amount,
            created=int(time.time()),
            currency="eur",
            balance_transactions=[],
        )
        self.disputes.append(row)
        move_dispute(row, *(("warning_needs_response", 0) if is_inquiry else ("needs_response", -amount)))
        return row


def move_dispute(dispute, status, amount=0, currency="eur"):
    dispute |= typed(stripe.Dispute, status=status)
    if amount:
        dispute["balance_transactions"].append(
            typed(stripe.BalanceTransaction, amount=amount, currency=currency, fee=2000)
        )


def sum_moved(dispute):
    return sum(it["amount"] for it in dispute["balance_transactions"])
