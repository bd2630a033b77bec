package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

const limitedScope = "jobs:work_listed"

var jobTypes = schema.SetAttribute{
	Optional: true, ElementType: types.StringType,
	Description: "The credential gets only jobs of these types. It needs the scope " + limitedScope + ".",
	Validators:  []validator.Set{setvalidator.SizeBetween(1, 100), needsLimitedScope{}},
}

// needsLimitedScope refuses job types in the plan, unless the scopes enforce them.
type needsLimitedScope struct{}

func (needsLimitedScope) Description(context.Context) string {
	return fmt.Sprintf("Job types need scopes = [%q], to which you can add only \"messages:publish\".", limitedScope)
}

func (v needsLimitedScope) MarkdownDescription(ctx context.Context) string { return v.Description(ctx) }

func (v needsLimitedScope) ValidateSet(ctx context.Context, request validator.SetRequest, response *validator.SetResponse) {
	var scopes types.Set
	response.Diagnostics.Append(request.Config.GetAttribute(ctx, path.Root("scopes"), &scopes)...)
	if request.ConfigValue.IsNull() || request.ConfigValue.IsUnknown() || scopes.IsUnknown() {
		return
	}
	isLimited, hasOther := false, false
	for _, scope := range scopes.Elements() {
		isLimited = isLimited || scope.IsUnknown() || scope.Equal(types.StringValue(limitedScope))
		isCompatible := scope.Equal(types.StringValue(limitedScope)) || scope.Equal(types.StringValue("messages:publish"))
		hasOther = hasOther || !scope.IsUnknown() && !isCompatible
	}
	if !isLimited || hasOther {
		response.Diagnostics.AddAttributeError(request.Path, "The scopes would bypass the job types", v.Description(ctx))
	}
}

// clusterCredentials is the store of a cluster's credential. Only the cluster has its job types.
type clusterCredentials struct{ credentials }

func jobTypesPath(clusterID, id string) string {
	return "/clusters/" + url.PathEscape(clusterID) + "/view/credentials/" + url.PathEscape(id) + "/job-types"
}

func (c clusterCredentials) create(ctx context.Context, api *client, wanted object) (object, error) {
	clusterID, list := text(wanted, "cluster_id"), take(wanted, "job_types")
	created, err := c.credentials.create(ctx, api, wanted)
	if err == nil && list["job_types"] != nil {
		_, err = api.call(ctx, "PUT", jobTypesPath(clusterID, text(created, "id")), list)
	}
	return created, err
}

func (c clusterCredentials) read(ctx context.Context, api *client, state object) (object, error) {
	found, err := c.credentials.read(ctx, api, state)
	if err != nil || state["job_types"] == nil {
		return found, err
	}
	list, err := api.call(ctx, "GET", jobTypesPath(text(state, "cluster_id"), text(state, "id")), nil)
	var refusal problem
	if errors.As(err, &refusal) && slices.Contains(codesWithoutView, text(refusal.body, "code")) {
		// A suspended cluster must not block the plan that resumes it.
		found["job_types_problem"] = err.Error()
		return found, nil
	}
	found["job_types"] = list["job_types"]
	return found, err
}

var codesWithoutView = []string{"engine_not_running", "no_view", "view_unreachable"}

func (c clusterCredentials) update(ctx context.Context, api *client, state, changes object) error {
	// The list comes with the scopes, so that the credential is never limited without one.
	if list := take(changes, "job_types"); list["job_types"] != nil {
		if scopes := take(changes, "scopes")["scopes"]; scopes != nil {
			list["scopes"] = scopes
		}
		if _, err := api.call(ctx, "PUT", jobTypesPath(text(state, "cluster_id"), text(state, "id")), list); err != nil {
			return err
		}
	}
	return c.credentials.update(ctx, api, state, changes)
}

func noticeClusterCredential(found object) string {
	if notice := noticeUnusable(found); notice != "" {
		return notice
	}
	if reason := text(found, "job_types_problem"); reason != "" {
		return "Its job types were not compared. " + reason
	}
	return ""
}
