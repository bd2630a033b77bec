"""Plans, usage, prices, invoices, payments and budgets. This package knows resources, and no clusters."""
