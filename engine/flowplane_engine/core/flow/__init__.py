"""The steps that all kinds of elements share: moving tokens, joining them, and mapping variables."""
