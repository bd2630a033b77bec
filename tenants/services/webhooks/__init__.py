"""An organization's webhooks: what they subscribe to, their outbox, and its delivery."""
