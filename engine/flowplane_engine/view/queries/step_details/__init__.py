"""What has happened to an instance: each step with its variables, attempts and interventions."""
