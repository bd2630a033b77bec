package main

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
)

var webhook = kind{
	name: "webhook",
	attributes: attributes{
		"id":        outputText,
		"name":      requiredText,
		"url":       schema.StringAttribute{Required: true, Sensitive: true},
		"events":    requiredSet,
		"is_paused": optionalFlag,
		"origin":    schema.StringAttribute{Computed: true},
		"secret":    outputSecret,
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
