"""Files for people and their programs: invoices as PDF and XML, and a month's charges as CSV."""
