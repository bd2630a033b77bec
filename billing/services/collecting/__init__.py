"""Collects the money for final invoices."""
