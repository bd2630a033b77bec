package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
)

// Flowplane answers 404 for a deleted resource, for another organization's, and for one outside the caller's limits.
// This file tells them apart, because only a deleted resource may leave the state.

const forgetAdvice = "If you are sure that it was deleted, remove it with `terraform state rm` or `tofu state rm`."

// requireOrganization refuses a resource that the state records for another organization than the credential's.
func (c *client) requireOrganization(state object) error {
	if recorded := text(state, "organization_id"); recorded != "" && recorded != c.organization {
		return fmt.Errorf("It belongs to the organization %s, but the provider's credential belongs to %s. "+
			"Use a credential of the first organization, or a separate state for the second.", recorded, c.organization)
	}
	return nil
}

// confirmDeletion returns an error unless the credential would have found the resource if it existed.
func (m *managed) confirmDeletion(ctx context.Context, state object) error {
	// An admin may have changed the limits since the provider started.
	me, err := m.api.call(ctx, "GET", "/me", nil)
	if err != nil {
		return err
	}
	limits, isLimited := me["limits"].(object)
	mayBeHidden := isLimited && m.isHiddenByLimits
	if !mayBeHidden && text(state, "organization_id") != "" {
		return nil
	}
	if clusterID := text(state, m.clusterAttribute); clusterID != "" {
		if isInReach, err := m.api.reachesCluster(ctx, clusterID, limits); isInReach || err != nil {
			return err
		}
	}
	if mayBeHidden {
		return errors.New("It was not found, but it may exist outside the limits of the provider's credential, " +
			"for example in another stage. Use a credential whose limits include it. " + forgetAdvice)
	}
	return errors.New("It was not found, and the state is from before the provider recorded organizations. " +
		"Check that the provider's credential belongs to the resource's organization. " + forgetAdvice)
}

// reachesCluster reports whether a cluster, even a deleted one, is in the credential's organization and limits.
func (c *client) reachesCluster(ctx context.Context, id string, limits object) (bool, error) {
	if listed, _ := limits["clusters"].([]any); slices.Contains(listed, any(id)) {
		return true, nil
	}
	_, err := c.call(ctx, "GET", "/clusters/"+url.PathEscape(id), nil)
	if errors.Is(err, errNotFound) {
		// Operations outlive their cluster, and the same limits apply to them.
		isOfCluster := func(operation object) bool { return operation["cluster_id"] == id }
		_, err = c.find(ctx, "/operations", url.Values{"kind": {"delete"}}, isOfCluster)
	}
	if errors.Is(err, errNotFound) {
		return false, nil
	}
	return err == nil, err
}
