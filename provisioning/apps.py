from django.apps import AppConfig


class ProvisioningConfig(AppConfig):
    name = "provisioning"

    def ready(self) -> None:
        """Let the mail queue, which knows no clusters, write the mails about them."""
        from provisioning.services import alert_mails, notice_mails  # noqa: PLC0415 - it imports models
        from provisioning.services.maintenance import mails  # noqa: PLC0415 - as above
        from provisioning.services.operator import actions  # noqa: PLC0415 - as above
        from tenants.services import closures  # noqa: PLC0415 - as above

        alert_mails.register_topics()
        notice_mails.register_topic()
        mails.register_topic()
        actions.register_topic()
        closures.register_topic()
