package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

var (
	secretVersion = schema.StringAttribute{
		Optional: true, Description: "Any text, such as a date. Setting or changing it rotates the secret in place.",
	}
	keepsPreviousSecret = schema.BoolAttribute{
		Optional: true, Description: "By default the previous secret works until the next rotation. False revokes it.",
	}
	previousSecretID = schema.StringAttribute{
		Computed: true, PlanModifiers: keepText, Description: "The secret before the last rotation, while it works.",
	}
)

// planRotation marks the attributes that a rotation, or the revocation of the previous secret, will change.
func (m *managed) planRotation(ctx context.Context, state, plan object, response *resource.ModifyPlanResponse) {
	set := func(name string, value attr.Value) {
		if _, exists := m.attributes[name]; exists {
			response.Diagnostics.Append(response.Plan.SetAttribute(ctx, path.Root(name), value)...)
		}
	}
	version, isVersionKnown := plan["secret_version"]
	mayRotate := !isVersionKnown || version != nil && !same(version, state["secret_version"])
	if mayRotate {
		set(m.secret, types.StringUnknown())
		set("env_files", types.MapUnknown(types.StringType))
	}
	keepsPrevious, isKeepingKnown := plan["keeps_previous_secret"]
	if keepsPrevious == false {
		set("previous_secret_id", types.StringNull())
	} else if mayRotate || !isKeepingKnown {
		set("previous_secret_id", types.StringUnknown())
	}
	summary := "Effects of rotating the secret of " + text(state, "name")
	if mayRotate && keepsPrevious == false {
		response.Diagnostics.AddWarning(summary, "The current secret is revoked before clients have the new one. "+
			"To rotate without a gap, remove keeps_previous_secret = false.")
	} else if mayRotate && state["previous_secret_id"] != nil {
		response.Diagnostics.AddWarning(summary, "The current secret keeps working, and the one before it is revoked.")
	}
}

// credentials is the store of a credential, which can have two secrets at once.
type credentials struct{ collection }

func (c credentials) create(ctx context.Context, api *client, wanted object) (object, error) {
	take(wanted, "secret_version", "keeps_previous_secret")
	created, err := c.collection.create(ctx, api, wanted)
	var refusal problem
	if errors.As(err, &refusal) && refusal.body["code"] == "name_taken" {
		err = fmt.Errorf("%w\nTo rotate a secret, change secret_version instead of replacing the credential.", err)
	}
	return created, err
}

func (c credentials) read(ctx context.Context, api *client, state object) (object, error) {
	found, err := c.collection.read(ctx, api, state)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(ofSecrets(found, "id"), text(state, "previous_secret_id")) {
		found["previous_secret_id"] = nil
	}
	secret := text(state, "client_secret")
	isOwn := func(prefix string) bool { return strings.HasPrefix(secret, prefix) }
	found["is_secret_revoked"] = secret != "" && !slices.ContainsFunc(ofSecrets(found, "prefix"), isOwn)
	return found, nil
}

func (c credentials) update(ctx context.Context, api *client, state, changes object) error {
	rotation := take(changes, "secret_version", "keeps_previous_secret", "previous_secret_id")
	if len(changes) > 0 {
		if err := c.collection.update(ctx, api, state, changes); err != nil {
			return err
		}
	}
	if version := rotation["secret_version"]; version != nil {
		if err := c.rotate(ctx, api, state); err != nil {
			return err
		}
		state["secret_version"] = version
	}
	maps.Copy(state, take(rotation, "keeps_previous_secret"))
	if state["keeps_previous_secret"] == false {
		return c.revokePrevious(ctx, api, state)
	}
	return nil
}

// rotate adds a secret beside the current one. To make room, it revokes only a secret that an earlier rotation replaced.
func (c credentials) rotate(ctx context.Context, api *client, state object) error {
	found, err := c.collection.read(ctx, api, state)
	if err != nil {
		return err
	}
	replaced := replacedSecretID(found, state)
	if len(ofSecrets(found, "id")) > 1 {
		if err := c.revokePrevious(ctx, api, state); err != nil {
			return err
		}
	}
	added, err := api.call(ctx, "POST", c.item(state)+"/secrets", nil)
	if err != nil {
		return err
	}
	if text(added, "client_secret") == "" {
		lost := errors.New("The response with the new secret was lost. The current secret still works. Apply again.")
		return errors.Join(lost, c.revoke(ctx, api, state, text(added, "id")))
	}
	maps.Copy(state, take(added, "client_secret", "env_files"))
	if replaced != "" {
		state["previous_secret_id"] = replaced
	}
	return nil
}

// replacedSecretID returns the id of the state's secret, or "" if that was revoked. A secret that somebody else has
// added is not Terraform's to revoke. After an import the state has no secret, and the existing one counts as its own.
func replacedSecretID(credential, state object) string {
	secret := text(state, "client_secret")
	prefixes := ofSecrets(credential, "prefix")
	for index, id := range ofSecrets(credential, "id") {
		if secret == "" || strings.HasPrefix(secret, prefixes[index]) {
			return id
		}
	}
	return ""
}

func (c credentials) revokePrevious(ctx context.Context, api *client, state object) error {
	if id := text(state, "previous_secret_id"); id != "" {
		if err := c.revoke(ctx, api, state, id); err != nil {
			return err
		}
	}
	state["previous_secret_id"] = nil
	return nil
}

func (c credentials) revoke(ctx context.Context, api *client, state object, secretID string) error {
	_, err := api.call(ctx, "DELETE", c.item(state)+"/secrets/"+url.PathEscape(secretID), nil)
	return err
}

// ofSecrets returns one member of each of a credential's active secrets.
func ofSecrets(credential object, name string) (values []string) {
	secrets, _ := credential["secrets"].([]any)
	for _, secret := range secrets {
		values = append(values, text(secret.(object), name))
	}
	return values
}
