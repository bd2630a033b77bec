"""Records what each organization has used."""
