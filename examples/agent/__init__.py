"""An AI agent that handles refunds."""
