package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/mapdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/setplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

var cluster = kind{
	name: "cluster",
	attributes: attributes{
		"id":                     outputText,
		"name":                   requiredText,
		"stage":                  requiredText,
		"plan_type":              requiredText,
		"channel":                requiredText,
		"region":                 optionalText,
		"release":                optionalText,
		"is_protected":           optionalFlag,
		"recovers_automatically": optionalFlag,
		"sleeps_when_unused":     optionalFlag,
		"sleeps_with_webhooks":   optionalFlag,
		"archive_days":           optionalNumber,
		"backup_every_hours":     optionalNumber,
		"backups_kept":           optionalNumber,
		"drill_every_days":       optionalNumber,
		"max_disk_gib":           optionalNumber,
		"grpc_address":           outputText,
		"rest_address":           outputText,
		"max_size": schema.StringAttribute{
			Optional: true, Computed: true, PlanModifiers: keepText,
			Description: "The size up to which it grows by itself. Empty: it does not.",
		},
		"labels": schema.SetAttribute{
			Optional: true, Computed: true, ElementType: types.StringType, Description: "Labels that its region must have.",
			PlanModifiers: []planmodifier.Set{setplanmodifier.UseStateForUnknown()},
		},
		"tags": schema.MapAttribute{
			Optional: true, Computed: true, ElementType: types.StringType,
			Default: mapdefault.StaticValue(types.MapValueMust(types.StringType, nil)),
		},
	},
	importedBy:       []string{"id"},
	isHiddenByLimits: true,
	clusterAttribute: "id",
	store:            clusterStore,
	review:           clusterStore.review,
	notice: func(found object) string {
		switch found["phase"] {
		case "deletion_scheduled":
			return fmt.Sprintf("It was deleted, and a new one would be empty. To keep its data, run "+
				"`flowctl clusters undo-deletion %s` before you apply.", found["id"])
		case "suspended":
			return "It is suspended, and an apply does not resume it."
		}
		return ""
	},
}

var clusterStore = clusters{"/clusters"}

type clusters struct{ collection }

func (c clusters) create(ctx context.Context, api *client, wanted object) (object, error) {
	// Terraform replaces a resource whose creation failed, which protection would prevent. So that comes last.
	later := take(wanted, "backup_every_hours", "backups_kept", "drill_every_days", "recovers_automatically", "is_protected")
	accepted, err := c.collection.create(ctx, api, wanted)
	if err != nil {
		return nil, err
	}
	created := accepted["cluster"].(object)
	if err := api.wait(ctx, accepted["operation"].(object)); err != nil {
		return created, err
	}
	if err := c.update(ctx, api, created, changed(created, later)); err != nil {
		return created, err
	}
	running, err := c.read(ctx, api, created)
	if err != nil {
		return created, err
	}
	return running, nil
}

func (c clusters) read(ctx context.Context, api *client, state object) (object, error) {
	found, err := c.collection.read(ctx, api, state)
	if found["lifecycle"] == "deleted" {
		return found, errNotFound
	}
	// An apply must not take back the memory that the cluster has got by itself.
	if outgrown, _ := found["outgrown_sizes"].([]any); slices.Contains(outgrown, state["plan_type"]) {
		found["plan_type"] = state["plan_type"]
	}
	if endpoint, exists := found["endpoint"].(object); exists {
		found["grpc_address"], found["rest_address"] = endpoint["grpc"], endpoint["rest"]
	}
	return found, err
}

type step struct {
	method, path string
	body         object
}

// steps starts with the upgrade, because a size or a setting may need the new release.
func (c clusters) steps(state, changes object) []step {
	return slices.DeleteFunc([]step{
		{"POST", c.item(state) + "/upgrade", take(changes, "release")},
		{"POST", c.item(state) + "/resize", take(changes, "plan_type")},
		{"PATCH", c.item(state), changes},
	}, func(each step) bool { return len(each.body) == 0 })
}

func (c clusters) update(ctx context.Context, api *client, state, changes object) error {
	for _, each := range c.steps(state, changes) {
		if err := api.operate(ctx, each.method, each.path, each.body); err != nil {
			return err
		}
	}
	return nil
}

// remove never purges, so a mistaken destroy can be undone.
func (c clusters) remove(ctx context.Context, api *client, state object) error {
	return api.operate(ctx, "DELETE", c.item(state), nil)
}

func (c clusters) review(ctx context.Context, api *client, state, changes object) (warnings []string, _ error) {
	for name := range take(changes, "channel", "region", "labels") {
		return nil, fmt.Errorf("Set %s back to %q: replacing the cluster would lose its data. "+
			"To change the region, first move the cluster in the console.", name, state[name])
	}
	for _, each := range c.steps(state, changes) {
		preview, err := api.call(ctx, each.method, each.path+"?dry_run=true", each.body)
		if err != nil {
			// An earlier step, or the credential that applies the plan, may make it possible.
			warnings = append(warnings, "Flowplane would refuse this now: "+err.Error())
		}
		if preview["interrupts_engine"] == true {
			warnings = append(warnings, "Clients are disconnected during this change.")
		}
		if preview["reversible"] == false {
			warnings = append(warnings, "This change cannot be fully undone.")
		}
		listed, _ := preview["warnings"].([]any)
		for _, warning := range listed {
			warnings = append(warnings, fmt.Sprint(warning))
		}
	}
	return warnings, nil
}
