package main

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

var webhook = kind{
	name: "webhook",
	attributes: attributes{
		"id":   outputText,
		"name": requiredText,
		"url":  schema.StringAttribute{Required: true, Sensitive: true},
		"kind": schema.StringAttribute{
			Optional: true, Computed: true,
			PlanModifiers: []planmodifier.String{stringplanmodifier.UseStateForUnknown(), stringplanmodifier.RequiresReplace()},
		},
		"routing_key": schema.StringAttribute{Optional: true, Sensitive: true},
		"headers":     schema.MapAttribute{Optional: true, Sensitive: true, ElementType: types.StringType},
		"events":      requiredSet,
		"is_paused":   optionalFlag,
		"origin":      schema.StringAttribute{Computed: true},
		"secret":      outputSecret,
	},
	importedBy: []string{"id"},
	secret:     "secret",
	store:      webhooks{"/webhooks"},
}

type webhooks struct{ collection }

// read forgets a URL that now leads elsewhere, so that the plan sets it again. Flowplane never shows its path.
func (w webhooks) read(ctx context.Context, api *client, state object) (object, error) {
	found, err := w.collection.read(ctx, api, state)
	if err == nil && found["origin"] != state["origin"] {
		found["url"] = nil
	}
	return found, err
}

// update repeats the routing key and the headers with a new URL, because Flowplane sends no stored secret there.
func (w webhooks) update(ctx context.Context, api *client, state, changes object) error {
	if changes["url"] != nil && changes["routing_key"] == nil && state["routing_key"] != nil {
		changes["routing_key"] = state["routing_key"]
	}
	headers, isChanged := changes["headers"]
	if !isChanged {
		headers = state["headers"]
	}
	if headers == nil {
		headers = object{}
	}
	if isChanged || changes["url"] != nil {
		changes["headers"] = headers
	}
	return w.collection.update(ctx, api, state, changes)
}
