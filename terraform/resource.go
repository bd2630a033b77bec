package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
)

// kind describes a type of resource.
type kind struct {
	name       string
	attributes attributes
	// The attributes that an import's id consists of, separated by slashes.
	importedBy []string
	store      store
	// The attribute that only the response to a creation or rotation has.
	secret string
	// Whether a credential with limits may get 404 for a resource that exists.
	isHiddenByLimits bool
	// The attribute with the id of the cluster that the resource is or belongs to.
	clusterAttribute string
	// What a plan must say before the resource is destroyed.
	deletionWarning string
	// Returns what a plan must say about a change, or why it is refused.
	review func(ctx context.Context, api *client, state, changes object) (warnings []string, err error)
	// Returns what somebody did to the resource that no attribute shows.
	notice func(found object) string
}

// store maps a resource's life to requests.
type store interface {
	// create returns the resource even with an error if it exists, so that the state keeps track of it.
	create(ctx context.Context, api *client, wanted object) (object, error)
	read(ctx context.Context, api *client, state object) (object, error)
	// update writes into the state what cannot be read back, such as a new secret.
	update(ctx context.Context, api *client, state, changes object) error
	remove(ctx context.Context, api *client, state object) error
}

// collection is the store of a resource that follows the API's conventions. Its value is the list's path.
type collection string

func (c collection) list(state object) string {
	return strings.Replace(string(c), "{cluster_id}", url.PathEscape(text(state, "cluster_id")), 1)
}

func (c collection) item(state object) string {
	return c.list(state) + "/" + url.PathEscape(text(state, "id"))
}

func (c collection) create(ctx context.Context, api *client, wanted object) (object, error) {
	return api.call(ctx, "POST", c.list(take(wanted, "cluster_id")), wanted)
}

func (c collection) read(ctx context.Context, api *client, state object) (object, error) {
	return api.call(ctx, "GET", c.item(state), nil)
}

func (c collection) update(ctx context.Context, api *client, state, changes object) error {
	_, err := api.call(ctx, "PATCH", c.item(state), changes)
	return err
}

func (c collection) remove(ctx context.Context, api *client, state object) error {
	_, err := api.call(ctx, "DELETE", c.item(state), nil)
	return err
}

// managed adapts a kind to the plugin framework.
type managed struct {
	kind
	api *client
}

func (m *managed) Metadata(_ context.Context, _ resource.MetadataRequest, response *resource.MetadataResponse) {
	response.TypeName = "flowplane_" + m.name
}

func (m *managed) Schema(_ context.Context, _ resource.SchemaRequest, response *resource.SchemaResponse) {
	all := maps.Clone(m.attributes)
	all["organization_id"] = outputText
	response.Schema = schema.Schema{Attributes: all}
}

func (m *managed) Configure(_ context.Context, request resource.ConfigureRequest, _ *resource.ConfigureResponse) {
	m.api, _ = request.ProviderData.(*client)
}

func (m *managed) ModifyPlan(ctx context.Context, request resource.ModifyPlanRequest, response *resource.ModifyPlanResponse) {
	state := toObject(request.State.Raw)
	if err := m.api.requireOrganization(state); err != nil {
		report(&response.Diagnostics, "Cannot plan the resource", err)
		return
	}
	if request.Plan.Raw.IsNull() && state["is_protected"] == true {
		// Flowplane would refuse only after Terraform has revoked the cluster's credentials.
		response.Diagnostics.AddError("Cannot delete the resource", "It is protected. Apply is_protected = false first.")
	}
	if request.Plan.Raw.IsNull() {
		if m.deletionWarning != "" {
			response.Diagnostics.AddWarning("Effects of destroying the "+m.name+" "+text(state, "name"), m.deletionWarning)
		}
		return
	}
	plan := toObject(request.Plan.Raw)
	if m.secret != "" && len(state) > 0 {
		m.planRotation(ctx, state, plan, response)
	}
	changes := changed(state, plan)
	if m.review == nil || len(state) == 0 || len(changes) == 0 {
		return
	}
	warnings, err := m.review(ctx, m.api, state, changes)
	report(&response.Diagnostics, "Cannot change the resource", err)
	if len(warnings) > 0 {
		// Terraform shows only one of several warnings with the same summary.
		summary := strings.TrimSpace("Effects of changing the " + m.name + " " + text(state, "name"))
		response.Diagnostics.AddWarning(summary, strings.Join(warnings, "\n"))
	}
}

func (m *managed) Create(ctx context.Context, request resource.CreateRequest, response *resource.CreateResponse) {
	plan := toObject(request.Plan.Raw)
	created, err := m.store.create(ctx, m.api, changed(nil, plan))
	if err == nil && m.secret != "" && text(created, m.secret) == "" {
		err = errors.New("The response with its secret was lost. Apply again to replace it.")
	}
	if created != nil {
		if err != nil && m.secret == "" {
			err = fmt.Errorf("%w\nThe %s exists, and the next apply replaces it. To keep it, untaint it.", err, m.name)
		}
		maps.Copy(created, plan)
		created["organization_id"] = m.api.organization
		err = errors.Join(err, save(ctx, &response.State, created))
	}
	report(&response.Diagnostics, "Cannot create the resource", err)
}

func (m *managed) Read(ctx context.Context, request resource.ReadRequest, response *resource.ReadResponse) {
	state := toObject(request.State.Raw)
	if err := m.api.requireOrganization(state); err != nil {
		report(&response.Diagnostics, "Cannot read the resource", err)
		return
	}
	found, err := m.store.read(ctx, m.api, state)
	if m.notice != nil && m.notice(found) != "" {
		response.Diagnostics.AddWarning("Check the "+m.name+" "+text(found, "name"), m.notice(found))
	}
	if errors.Is(err, errNotFound) {
		if err = m.confirmDeletion(ctx, state); err == nil {
			response.State.RemoveResource(ctx)
			return
		}
	}
	if err == nil {
		// The state keeps its own spelling, and what cannot be read back.
		maps.Copy(state, changed(state, found))
		state["organization_id"] = m.api.organization
		err = save(ctx, &response.State, state)
	}
	report(&response.Diagnostics, "Cannot read the resource", err)
}

func (m *managed) Update(ctx context.Context, request resource.UpdateRequest, response *resource.UpdateResponse) {
	state, plan := toObject(request.State.Raw), toObject(request.Plan.Raw)
	if err := m.api.requireOrganization(state); err != nil {
		report(&response.Diagnostics, "Cannot change the resource", err)
		return
	}
	if changes := changed(state, plan); len(changes) > 0 {
		if err := m.store.update(ctx, m.api, state, changes); err != nil {
			// A step before the failed one may have returned a secret.
			report(&response.Diagnostics, "Cannot change the resource", errors.Join(err, save(ctx, &response.State, state)))
			return
		}
	}
	found, err := m.store.read(ctx, m.api, state)
	maps.Copy(state, found)
	maps.Copy(state, plan)
	report(&response.Diagnostics, "Cannot read the changed resource", errors.Join(err, save(ctx, &response.State, state)))
}

func (m *managed) Delete(ctx context.Context, request resource.DeleteRequest, response *resource.DeleteResponse) {
	state := toObject(request.State.Raw)
	if err := m.api.requireOrganization(state); err != nil {
		report(&response.Diagnostics, "Cannot delete the resource", err)
		return
	}
	err := m.store.remove(ctx, m.api, state)
	if errors.Is(err, errNotFound) {
		err = m.confirmDeletion(ctx, state)
	}
	report(&response.Diagnostics, "Cannot delete the resource", err)
}

func (m *managed) ImportState(ctx context.Context, request resource.ImportStateRequest, response *resource.ImportStateResponse) {
	parts := strings.SplitN(strings.TrimSpace(request.ID), "/", len(m.importedBy))
	state := object{"organization_id": m.api.organization}
	err := fmt.Errorf("Give its %s.", strings.ToUpper(strings.Join(m.importedBy, "/")))
	if len(parts) == len(m.importedBy) && !slices.Contains(parts, "") {
		for index, name := range m.importedBy {
			if state[name] = parts[index]; name != "email" {
				state[name] = fold(parts[index])
			}
		}
		err = save(ctx, &response.State, state)
	}
	report(&response.Diagnostics, "Cannot import the resource", err)
}

func changed(before, after object) object {
	changes := maps.Clone(after)
	maps.DeleteFunc(changes, func(name string, value any) bool { return same(before[name], value) })
	return changes
}

func save(ctx context.Context, state *tfsdk.State, from object) error {
	value, err := toValue(from, state.Schema.Type().TerraformType(ctx))
	if err == nil {
		state.Raw = value
	}
	return err
}

func report(diagnostics *diag.Diagnostics, summary string, err error) {
	if err != nil {
		diagnostics.AddError(summary, err.Error())
	}
}
