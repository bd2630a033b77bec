from django.apps import AppConfig


class BillingConfig(AppConfig):
    name = "billing"

    def ready(self) -> None:
        """Let the mail queue, which knows nothing of billing, write billing's mails."""
        from billing.services import invoice_mails  # noqa: PLC0415 - it imports models

        invoice_mails.register_topics()
