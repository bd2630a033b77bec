package main

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
)

var member = kind{
	name: "member",
	attributes: attributes{
		"email": schema.StringAttribute{
			Required: true, PlanModifiers: []planmodifier.String{stringplanmodifier.RequiresReplaceIf(isOtherPerson, "", "")},
		},
		"role":      requiredText,
		"limits":    limits,
		"member_id": schema.StringAttribute{Computed: true, Description: "Null until the invitation is accepted."},
	},
	importedBy: []string{"email"},
	store:      people{},
}

const members, invitations collection = "/members", "/invitations"

// people is the store of somebody who is first invited and then a member.
type people struct{}

func fold(address string) string { return strings.ToLower(strings.TrimSpace(address)) }

func isOtherPerson(_ context.Context, request planmodifier.StringRequest, response *stringplanmodifier.RequiresReplaceIfFuncResponse) {
	response.RequiresReplace = fold(request.StateValue.ValueString()) != fold(request.PlanValue.ValueString())
}

func (people) locate(ctx context.Context, api *client, state object) (collection, object, error) {
	// Members can change their address, which must not hide them from a removal.
	if id := text(state, "member_id"); id != "" {
		if found, err := members.read(ctx, api, object{"id": id}); !errors.Is(err, errNotFound) {
			return members, found, err
		}
	}
	address := fold(text(state, "email"))
	matches := func(each object) bool {
		expiry, err := time.Parse(time.RFC3339, text(each, "expires_at"))
		return fold(text(each, "email")) == address && (err != nil || expiry.After(time.Now()))
	}
	// In this order, an invitation that is accepted in between is still found.
	invited, invitedErr := api.find(ctx, string(invitations), url.Values{}, matches)
	if found, err := api.find(ctx, string(members), url.Values{"email": {address}}, matches); !errors.Is(err, errNotFound) {
		return members, found, err
	}
	return invitations, invited, invitedErr
}

func (people) create(ctx context.Context, api *client, wanted object) (object, error) {
	return invitations.create(ctx, api, wanted)
}

func (p people) read(ctx context.Context, api *client, state object) (object, error) {
	list, found, err := p.locate(ctx, api, state)
	if err != nil {
		return nil, err
	}
	person := object{"role": found["role"], "limits": found["limits"], "member_id": nil}
	if list == members {
		person["member_id"] = found["id"]
	}
	return person, nil
}

func (p people) update(ctx context.Context, api *client, state, changes object) error {
	delete(changes, "email")
	list, found, err := p.locate(ctx, api, state)
	if err != nil || len(changes) == 0 {
		return err
	}
	return list.update(ctx, api, found, changes)
}

func (p people) remove(ctx context.Context, api *client, state object) error {
	list, found, err := p.locate(ctx, api, state)
	if err != nil {
		return err
	}
	return list.remove(ctx, api, found)
}
