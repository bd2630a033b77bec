from django.apps import AppConfig


class BillingConfig(AppConfig):
    name = "billing"

    def ready(self) -> None:
        """Let the mail queue, which knows nothing of billing, write billing's mails."""
        from billing.selectors.arrears import refuse_transfer_of_debt  # noqa: PLC0415
        from billing.selectors.status import load_status  # noqa: PLC0415
        from billing.services import budget_evaluation, terms_of_service  # noqa: PLC0415
        from billing.services.collecting import payment_mails  # noqa: PLC0415
        from billing.services.invoicing import hold_mails, invoice_mails  # noqa: PLC0415
        from billing.services.prices import plan_mails, price_mails  # noqa: PLC0415
        from tenants import mail  # noqa: PLC0415
        from tenants.services.organizations import transfer_requested  # noqa: PLC0415

        mail.STATUS_FINDERS.append(load_status)
        budget_evaluation.register_topics()
        hold_mails.register_topics()
        invoice_mails.register_topics()
        payment_mails.register_topics()
        plan_mails.register_topic()
        price_mails.register_topics()
        terms_of_service.follow_new_organizations()
        transfer_requested.connect(refuse_transfer_of_debt)
