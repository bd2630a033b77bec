// Box is one static program that contains etcd, the Kubernetes control plane and the add-ons that tests need. The build
// tag `node` adds a node's agents. A single program links the shared libraries once, against one set of versions.
//
//	box COMPONENT [flags]      or a link with the component's name
package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/server/v3/etcdmain"
	"k8s.io/component-base/cli"
	_ "k8s.io/component-base/logs/json/register"
	_ "k8s.io/component-base/metrics/prometheus/clientgo"
	_ "k8s.io/component-base/metrics/prometheus/version"
	kubectl "k8s.io/kubectl/pkg/cmd"
	apiserver "k8s.io/kubernetes/cmd/kube-apiserver/app"
	controllers "k8s.io/kubernetes/cmd/kube-controller-manager/app"
	scheduler "k8s.io/kubernetes/cmd/kube-scheduler/app"
)

// A component takes its arguments, without its own name, and runs until it exits.
type component func(arguments []string) error

var components = map[string]component{
	"etcd":                    func(arguments []string) error { etcdmain.Main(os.Args); return nil },
	"kube-apiserver":          command(apiserver.NewAPIServerCommand),
	"kube-controller-manager": command(controllers.NewControllerManagerCommand),
	"kube-scheduler":          command(func() *cobra.Command { return scheduler.NewSchedulerCommand() }),
	"kubectl":                 command(kubectl.NewDefaultKubectlCommand),
	"kwok":                    runKwok,
	"folder-volumes":          runFolderVolumes,
}

// command runs one of Kubernetes' own programs, which exit the process themselves.
func command(make func() *cobra.Command) component {
	return func(arguments []string) error {
		root := make()
		root.SetArgs(arguments)
		os.Exit(cli.Run(root))
		return nil
	}
}

func main() {
	name, arguments := filepath.Base(os.Args[0]), os.Args[1:]
	run, known := components[name]
	if !known && len(arguments) > 0 {
		name, arguments = arguments[0], arguments[1:]
		run, known = components[name]
	}
	if !known {
		names := slices.Sorted(maps.Keys(components))
		fmt.Fprintln(os.Stderr, "usage: box COMPONENT [flags], with one of", strings.Join(names, ", "))
		os.Exit(2)
	}
	// Some components read os.Args directly, so it must look as it would in a standalone program.
	os.Args = append([]string{name}, arguments...)
	if err := run(arguments); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		os.Exit(1)
	}
}
