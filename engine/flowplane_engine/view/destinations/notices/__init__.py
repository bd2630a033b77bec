"""The services that show alerts to people: Slack, Microsoft Teams and PagerDuty."""
