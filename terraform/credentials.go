package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/mapplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/setplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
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
			Validators: matching(idPattern, idMessage),
		},
		"name": requiredText,
		"scopes": schema.SetAttribute{
			Optional: true, Computed: true, ElementType: types.StringType, Description: "Default: all that the caller may grant.",
			PlanModifiers: []planmodifier.Set{setplanmodifier.UseStateForUnknown()},
		},
		"job_types":             jobTypes,
		"expires_at":            expiry,
		"client_id":             outputText,
		"client_secret":         outputSecret,
		"secret_version":        secretVersion,
		"keeps_previous_secret": keepsPreviousSecret,
		"previous_secret_id":    previousSecretID,
		"env_files": schema.MapAttribute{
			Computed: true, Sensitive: true, ElementType: types.StringType, Description: "By format, as of the creation or the last rotation.",
			PlanModifiers: []planmodifier.Map{mapplanmodifier.UseStateForUnknown()},
		},
	},
	importedBy:       []string{"cluster_id", "id"},
	secret:           "client_secret",
	store:            clusterCredentials{credentials{"/clusters/{cluster_id}/credentials"}},
	isHiddenByLimits: true,
	clusterAttribute: "cluster_id",
	deletionWarning:  "It is revoked for good. Undoing the deletion of its cluster does not bring it back.",
	notice:           noticeClusterCredential,
}

var apiCredential = kind{
	name: "api_credential",
	attributes: attributes{
		"id":   outputText,
		"name": requiredText,
		"scopes": schema.SetAttribute{
			Required: true, ElementType: types.StringType, PlanModifiers: []planmodifier.Set{setplanmodifier.RequiresReplace()},
			Validators: []validator.Set{setvalidator.SizeAtLeast(1)},
		},
		"limits":                limits,
		"expires_at":            expiry,
		"client_id":             outputText,
		"client_secret":         outputSecret,
		"secret_version":        secretVersion,
		"keeps_previous_secret": keepsPreviousSecret,
		"previous_secret_id":    previousSecretID,
	},
	importedBy:       []string{"id"},
	secret:           "client_secret",
	store:            credentials{"/api-credentials"},
	isHiddenByLimits: true,
	notice:           noticeUnusable,
	review:           reviewScopes,
}

func noticeUnusable(found object) string {
	if found["is_disabled"] == true {
		return "It is disabled, so it gets no tokens. Enable it in the console, or replace it."
	}
	if found["is_secret_revoked"] == true {
		return "The secret in the state was revoked, so it gets no tokens. Change secret_version to get a new one."
	}
	return ""
}

// reviewScopes finds a mistake in the plan, because a replacement revokes the old credential first.
func reviewScopes(ctx context.Context, api *client, _, changes object) (warnings []string, _ error) {
	const managing = "api_credentials:write"
	scopes, isReplaced := changes["scopes"].([]any)
	if !isReplaced {
		return nil, nil
	}
	me, err := api.call(ctx, "GET", "/me", nil)
	if err != nil {
		return nil, err
	}
	own, _ := me["permissions"].([]any)
	grantable := slices.DeleteFunc(slices.Clone(own), func(each any) bool { return each == managing })
	for _, scope := range scopes {
		if slices.ContainsFunc(grantable, func(each any) bool { return same(each, scope) }) {
			continue
		}
		if len(grantable) < len(own) {
			return nil, fmt.Errorf("%q is not a scope that you can grant. Choose from %v.", scope, grantable)
		}
		warnings = append(warnings, fmt.Sprintf("The credential that applies this plan needs the scope %q.", scope))
	}
	return append(warnings, "Its client id, secrets and trust rules end before the new credential exists."), nil
}
