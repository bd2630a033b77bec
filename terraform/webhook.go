package main

import (
	"context"
	"errors"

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
		"routing_key":    schema.StringAttribute{Optional: true, Sensitive: true},
		"headers":        schema.MapAttribute{Optional: true, Sensitive: true, ElementType: types.StringType},
		"events":         requiredSet,
		"is_paused":      optionalFlag,
		"origin":         schema.StringAttribute{Computed: true},
		"secret":         outputSecret,
		"secret_version": secretVersion,
	},
	importedBy: []string{"id"},
	secret:     "secret",
	store:      webhooks{"/webhooks"},
}

type webhooks struct{ collection }

func (w webhooks) create(ctx context.Context, api *client, wanted object) (object, error) {
	delete(wanted, "secret_version")
	return w.collection.create(ctx, api, wanted)
}

// read forgets a URL that now leads elsewhere, so that the plan sets it again. Flowplane never shows its path.
func (w webhooks) read(ctx context.Context, api *client, state object) (object, error) {
	found, err := w.collection.read(ctx, api, state)
	if err == nil && found["origin"] != state["origin"] {
		found["url"] = nil
	}
	return found, err
}

func (w webhooks) update(ctx context.Context, api *client, state, changes object) error {
	rotation := take(changes, "secret_version")
	if len(changes) > 0 {
		if err := w.updateSettings(ctx, api, state, changes); err != nil {
			return err
		}
	}
	if rotation["secret_version"] == nil {
		return nil
	}
	rotated, err := api.call(ctx, "POST", w.item(state)+"/rotate-secret", nil)
	if err != nil {
		return err
	}
	if text(rotated, "secret") == "" {
		return errors.New("The response with the new secret was lost. The current secret works for a day, " +
			"or until you apply again. Give the receiver the new secret right after that.")
	}
	state["secret"] = rotated["secret"]
	return nil
}

// updateSettings repeats the routing key and the headers with a new URL, because Flowplane sends no stored secret there.
func (w webhooks) updateSettings(ctx context.Context, api *client, state, changes object) error {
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
