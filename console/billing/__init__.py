"""The pages for usage, invoices, payments and budgets."""
