terraform {
  required_providers {
    flowplane = { source = "flowplane.local/flowplane/flowplane" }
  }
}

variable "developer" {
  description = "The e-mail address to invite."
}

variable "webhook_url" {
  description = "The HTTPS address that hears of failures."
}

resource "flowplane_cluster" "orders" {
  name         = "orders"
  stage        = "dev"
  plan_type    = "small"
  channel      = "stable"
  backups_kept = 10
  tags         = { team = "payments" }
}

resource "flowplane_cluster_credential" "worker" {
  cluster_id = flowplane_cluster.orders.id
  name       = "worker"
  scopes     = ["jobs:work", "messages:publish"]
}

resource "flowplane_api_credential" "pipeline" {
  name   = "pipeline"
  scopes = ["clusters:read", "clusters:write"]
  limits = { clusters = [flowplane_cluster.orders.id] }
}

resource "flowplane_member" "developer" {
  email  = var.developer
  role   = "developer"
  limits = { stages = ["dev"] }
}

resource "flowplane_budget" "monthly" {
  amount = 50000 # cents
  thresholds = [
    { percent = 100, basis = "spent", action = "ask" },
    { percent = 80, basis = "forecast", action = "tell" },
  ]
}

resource "flowplane_webhook" "failures" {
  name   = "failures"
  url    = var.webhook_url
  events = ["operation.failed", "backup.failed"]
}

output "worker_env_file" {
  value     = try(flowplane_cluster_credential.worker.env_files["shell"], null)
  sensitive = true
}
