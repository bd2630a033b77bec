package main

import (
	"context"
	"fmt"
	"log"

	"github.com/camunda-community-hub/zeebe-client-go/v8/pkg/entities"
	"github.com/camunda-community-hub/zeebe-client-go/v8/pkg/worker"
	"github.com/camunda-community-hub/zeebe-client-go/v8/pkg/zbc"
)

func greet(jobs worker.JobClient, job entities.Job) {
	name := must(job.GetVariablesAsMap())["name"]
	answer := map[string]any{"greeting": fmt.Sprintf("Hello, %s!", name)}
	complete := jobs.NewCompleteJobCommand().JobKey(job.Key)
	must(must(complete.VariablesFromMap(answer)).Send(context.Background()))
}

func main() {
	ctx := context.Background()
	client := must(zbc.NewClient(&zbc.ClientConfig{}))
	must(client.NewDeployResourceCommand().AddResourceFile("greet.bpmn").Send(ctx))

	client.NewJobWorker().JobType("greet").Handler(greet).Open()

	start := client.NewCreateInstanceCommand().BPMNProcessId("greet").LatestVersion()
	guest := map[string]any{"name": "Ada"}
	result := must(must(start.VariablesFromMap(guest)).WithResult().Send(ctx))
	fmt.Println(result.Variables)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
