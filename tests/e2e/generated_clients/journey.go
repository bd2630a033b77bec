// Uses the generated client, and prints what it has read.
package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"

	api "github.com/GIT_USER_ID/GIT_REPO_ID"
)

func must[T any](result T, _ *http.Response, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func main() {
	configuration := api.NewConfiguration()
	configuration.Servers = api.ServerConfigurations{{URL: os.Getenv("API_URL")}}
	client := api.NewAPIClient(configuration)
	ctx := context.WithValue(context.Background(), api.ContextAccessToken, os.Getenv("TOKEN"))

	body := api.NewClusterCreation("new", api.STAGE_DEV, "micro", "stable")
	body.SetTags(map[string]string{"team": "payments"})
	creation := client.ClustersAPI.CreateCluster(ctx).ClusterCreation(*body)
	fmt.Println("previewed", len(must(creation.DryRun(true).Execute()).PreviewSchema.Steps) > 0)
	id := must(creation.Execute()).CreatedClusterSchema.Cluster.Id
	fmt.Println("created", id)
	change := api.NewPatchedClusterChange()
	change.SetName("renamed")
	must(client.ClustersAPI.UpdateCluster(ctx, id).PatchedClusterChange(*change).Execute())

	list := client.ViewAPI.ListInstances(ctx, os.Getenv("CLUSTER")).Limit(2)
	for {
		page := must(list.Execute())
		var keys []string
		for _, instance := range page.Items {
			keys = append(keys, instance.Key)
		}
		fmt.Println("page", strings.Join(keys, ","))
		if page.GetNextCursor() == "" {
			break
		}
		list = list.Cursor(page.GetNextCursor())
	}

	fmt.Println("quantity", must(client.BillingAPI.GetUsage(ctx).Month("2024-11").Execute()).Lines[0].Quantity)
	fmt.Println("tax", must(client.BillingAPI.GetBillingAccount(ctx).Execute()).TaxPercent)
}
