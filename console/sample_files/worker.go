package main

import (
	"context"
	"log"

	"github.com/camunda-community-hub/zeebe-client-go/v8/pkg/entities"
	"github.com/camunda-community-hub/zeebe-client-go/v8/pkg/worker"
	"github.com/camunda-community-hub/zeebe-client-go/v8/pkg/zbc"
)

func handle(jobs worker.JobClient, job entities.Job) {
	// Do the work here, and put the variables to set into the result.
	log.Println(job.Key, job.Variables)
	result := map[string]any{}

	complete, err := jobs.NewCompleteJobCommand().JobKey(job.Key).VariablesFromMap(result)
	if err == nil {
		_, err = complete.Send(context.Background())
	}
	if err != nil {
		log.Println(err)
	}
}

func main() {
	client, err := zbc.NewClient(&zbc.ClientConfig{})
	if err != nil {
		log.Fatal(err)
	}
	client.NewJobWorker().JobType("JOB_TYPE").Handler(handle).Open().AwaitClose()
}
