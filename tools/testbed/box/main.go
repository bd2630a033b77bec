// Box is one static program with the components that conda-forge lacks, or has only in old versions. A single program
// compiles the shared libraries once, against one set of versions.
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

	"go.etcd.io/etcd/server/v3/etcdmain"
)

// A component takes its arguments, without its own name, and runs until it exits.
type component func(arguments []string) error

var components = map[string]component{
	"etcd":             func(arguments []string) error { etcdmain.Main(os.Args); return nil },
	"kwok":             runKwok,
	"folder-volumes":   runFolderVolumes,
	"containerd":       runContainerd,
	"ctr":              runCtr,
	"coredns":          runCoreDNS,
	"network-policies": runNetworkPolicies,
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
