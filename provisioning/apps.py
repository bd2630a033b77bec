from importlib import import_module

from django.apps import AppConfig


class ProvisioningConfig(AppConfig):
    name = "provisioning"

    def import_models(self) -> None:
        """Also load the models that have a module of their own."""
        super().import_models()
        import_module("provisioning.sleep_models")

    def ready(self) -> None:
        """Let the mail queue, which knows no clusters, write the mails about them."""
        from provisioning.services import alert_mails  # noqa: PLC0415 - it imports models

        alert_mails.register_topics()
