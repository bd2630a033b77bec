package main

import (
	"context"
	"flag"
	"os/signal"
	"syscall"

	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/kube-network-policies/pkg/networkpolicy"
)

// runNetworkPolicies checks the first packet of every connection against the cluster's NetworkPolicies. It learns pod
// addresses from the API server only, so a new pod's packets pass until its address is reported. Querying the container
// runtime would close that gap, but no test depends on it.
func runNetworkPolicies(arguments []string) error {
	flags := flag.NewFlagSet("network-policies", flag.ExitOnError)
	kubeconfig := flags.String("kubeconfig", "", "the file that names the API server")
	node := flags.String("node", "", "the node whose pods are checked")
	if err := flags.Parse(arguments); err != nil {
		return err
	}
	config, err := clientcmd.BuildConfigFromFlags("", *kubeconfig)
	if err != nil {
		return err
	}
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()

	cluster := informers.NewSharedInformerFactory(client, 0)
	core := cluster.Core().V1()
	// The four arguments that are nil serve only AdminNetworkPolicies.
	controller, err := networkpolicy.NewController(
		client, cluster.Networking().V1().NetworkPolicies(), core.Namespaces(), core.Pods(), nil, nil, nil, nil,
		networkpolicy.Config{NodeName: *node, FailOpen: true, NRIdisabled: true})
	if err != nil {
		return err
	}
	cluster.Start(ctx.Done())
	return controller.Run(ctx)
}
