package main

import (
	"cmp"
	"context"
	"errors"
	"maps"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
)

var timeOfDay = schema.StringAttribute{
	Optional: true, Computed: true, PlanModifiers: keepText, Validators: matching(`^\d\d:\d\d$`, "must look like 07:00"),
}

var budget = kind{
	name: "budget",
	attributes: attributes{
		"id":     outputText,
		"amount": schema.Int64Attribute{Required: true, Description: "For a month, in minor units such as cents."},
		"currency": schema.StringAttribute{
			Optional: true, Computed: true, PlanModifiers: keepText, Validators: matching(`^[A-Z]{3}$`, "must look like EUR"),
		},
		"night_starts": timeOfDay,
		"night_ends":   timeOfDay,
		"time_zone":    optionalText,
		"is_armed":     schema.BoolAttribute{Computed: true},
		"thresholds": schema.SetNestedAttribute{Required: true, NestedObject: schema.NestedAttributeObject{
			Attributes: attributes{"percent": schema.Int64Attribute{Required: true}, "basis": requiredText, "action": requiredText},
		}},
	},
	importedBy: []string{"id"},
	store:      onlyBudget{},
	review: func(_ context.Context, _ *client, state, _ object) ([]string, error) {
		if state["is_armed"] == true {
			return []string{"A change disarms the budget. Read its simulation in the console, and arm it again."}, nil
		}
		return nil, nil
	},
}

const budgetPath = "/billing/budget"

type onlyBudget struct{}

func (b onlyBudget) create(ctx context.Context, api *client, wanted object) (object, error) {
	if _, err := b.read(ctx, api, nil); !errors.Is(err, errNotFound) {
		return nil, cmp.Or(err, errors.New(`The organization has a budget already. Import it with the id "budget".`))
	}
	created, err := api.call(ctx, "PUT", budgetPath, wanted)
	if err == nil {
		created["id"] = "budget"
	}
	return created, err
}

func (onlyBudget) read(ctx context.Context, api *client, _ object) (object, error) {
	return api.call(ctx, "GET", budgetPath, nil)
}

func (onlyBudget) update(ctx context.Context, api *client, state, changes object) error {
	whole := maps.Clone(state)
	maps.Copy(whole, changes)
	take(whole, "id", "organization_id", "is_armed")
	_, err := api.call(ctx, "PUT", budgetPath, whole)
	return err
}

func (onlyBudget) remove(ctx context.Context, api *client, _ object) error {
	_, err := api.call(ctx, "DELETE", budgetPath, nil)
	return err
}
