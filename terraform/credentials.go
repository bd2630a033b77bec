package main

import (
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/mapplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/setplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

var expiry = schema.StringAttribute{
	Optional: true, Computed: true, PlanModifiers: keepText,
	Validators: matching(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,6})?(Z|[+-]\d\d:\d\d)$`, "must look like 2030-01-31T00:00:00Z"),
}

var clusterCredential = kind{
	name: "cluster_credential",
	attributes: attributes{
		"id": outputText,
		"cluster_id": schema.StringAttribute{
			Required: true, PlanModifiers: []planmodifier.String{stringplanmodifier.RequiresReplace()},
		},
		"name": requiredText,
		"scopes": schema.SetAttribute{
			Optional: true, Computed: true, ElementType: types.StringType, Description: "Default: all that the caller may grant.",
			PlanModifiers: []planmodifier.Set{setplanmodifier.UseStateForUnknown()},
		},
		"expires_at":    expiry,
		"client_id":     outputText,
		"client_secret": outputSecret,
		"env_files": schema.MapAttribute{
			Computed: true, Sensitive: true, ElementType: types.StringType, Description: "By format, as of the creation.",
			PlanModifiers: []planmodifier.Map{mapplanmodifier.UseStateForUnknown()},
		},
	},
	importedBy: []string{"cluster_id", "id"},
	secret:     "client_secret",
	store:      collection("/clusters/{cluster_id}/credentials"),
}

var apiCredential = kind{
	name: "api_credential",
	attributes: attributes{
		"id":   outputText,
		"name": requiredText,
		"scopes": schema.SetAttribute{
			Required: true, ElementType: types.StringType, PlanModifiers: []planmodifier.Set{setplanmodifier.RequiresReplace()},
		},
		"limits":        limits,
		"expires_at":    expiry,
		"client_id":     outputText,
		"client_secret": outputSecret,
	},
	importedBy: []string{"id"},
	secret:     "client_secret",
	store:      collection("/api-credentials"),
}
