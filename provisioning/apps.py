from django.apps import AppConfig


class ProvisioningConfig(AppConfig):
    name = "provisioning"

    def ready(self) -> None:
        """Let the mail queue, which knows no clusters, write the mails about them, and tell billing about them."""
        from billing.selectors import sizes, sleepers, status  # noqa: PLC0415 - it imports models
        from provisioning.selectors import cases  # noqa: PLC0415 - as above
        from provisioning.selectors.names import load_display_names  # noqa: PLC0415 - as above
        from provisioning.selectors.sleep_forecast import describe_sleeper, query_sleepers  # noqa: PLC0415
        from provisioning.services.maintenance import mails  # noqa: PLC0415 - as above
        from provisioning.services.notifications import alert_mails, growth_mails, notice_mails  # noqa: PLC0415
        from provisioning.services.operator import actions  # noqa: PLC0415 - as above
        from provisioning.services.operator.sanctions import notices  # noqa: PLC0415 - as above
        from provisioning.workflows import task_mails  # noqa: PLC0415 - as above
        from tenants.services import closures  # noqa: PLC0415 - as above

        alert_mails.register_topics()
        growth_mails.register_topics()
        task_mails.register_topic()
        notice_mails.register_topic()
        mails.register_topic()
        actions.register_topic()
        closures.register_topic()
        notices.register_topics()
        sizes.NAME_LOADERS.append(lambda: load_display_names()["plan_type"])
        sleepers.SLEEPER_SOURCES.append(sleepers.SleeperSource(query_sleepers, describe_sleeper))
        status.CASE_SOURCES.append(status.CaseSource(cases.concerns, cases.describe_debt))
