"""Turns a month's charges into invoices, and corrects them."""
