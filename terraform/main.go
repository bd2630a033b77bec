// The Terraform and OpenTofu provider for Flowplane.
package main

import (
	"context"
	"log"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-framework/resource"
)

func main() {
	options := providerserver.ServeOpts{Address: "flowplane.local/flowplane/flowplane"}
	if err := providerserver.Serve(context.Background(), func() provider.Provider { return flowplane{} }, options); err != nil {
		log.Fatal(err)
	}
}

type flowplane struct{}

func (flowplane) Metadata(_ context.Context, _ provider.MetadataRequest, response *provider.MetadataResponse) {
	response.TypeName = "flowplane"
}

func (flowplane) Schema(_ context.Context, _ provider.SchemaRequest, response *provider.SchemaResponse) {
	setting := func(description string, isSecret bool) schema.Attribute {
		return schema.StringAttribute{Optional: true, Sensitive: isSecret, Description: description}
	}
	response.Schema = schema.Schema{
		Description: "Each setting defaults to its environment variable, such as FLOWPLANE_CLIENT_ID.",
		Attributes: map[string]schema.Attribute{
			"url":                 setting("The API's address.", false),
			"ca_bundle":           setting("A PEM file with further certificate authorities.", false),
			"client_id":           setting("An API credential's client id.", false),
			"client_secret":       setting("Its secret.", true),
			"identity_token_file": setting("Instead of a secret: a file with a token that a trust rule accepts.", false),
			"token":               setting("Instead of a credential: an access token.", true),
		},
	}
}

func (flowplane) Configure(ctx context.Context, request provider.ConfigureRequest, response *provider.ConfigureResponse) {
	if !request.Config.Raw.IsFullyKnown() {
		// Falling back to the environment could reach another organization.
		response.Diagnostics.AddError("Cannot connect to Flowplane", "The provider's settings must be known before the plan.")
		return
	}
	api, err := newClient(ctx, toObject(request.Config.Raw))
	report(&response.Diagnostics, "Cannot connect to Flowplane", err)
	response.ResourceData = api
}

func (flowplane) Resources(context.Context) (all []func() resource.Resource) {
	for _, each := range []kind{cluster, clusterCredential, apiCredential, member, budget, webhook} {
		all = append(all, func() resource.Resource { return &managed{kind: each} })
	}
	return all
}

func (flowplane) DataSources(context.Context) []func() datasource.DataSource { return nil }
