package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/sig-storage-lib-external-provisioner/v13/controller"
)

const (
	provisionerName = "testbed.flowplane.dev/folder"
	folderKey       = "testbed.flowplane.dev/folder"
	// Claims of other classes never get the capacity that they ask for, unless a test writes their status.
	expandingClass = "standard"
)

// folderVolumes creates a folder for each claim. It needs no helper pods, because it shares a file system with the only
// real node.
type folderVolumes struct{ root string }

// Provision creates the folder, writable by every user: Kubernetes does not apply a pod's fsGroup to such volumes.
func (v folderVolumes) Provision(_ context.Context, options controller.ProvisionOptions) (
	*core.PersistentVolume, controller.ProvisioningState, error) {
	folder := filepath.Join(v.root, options.PVC.Namespace+"_"+options.PVC.Name+"_"+options.PVName)
	if err := os.MkdirAll(folder, 0o777); err != nil {
		return nil, controller.ProvisioningFinished, err
	}
	if err := os.Chmod(folder, 0o777); err != nil { // overrides the umask
		return nil, controller.ProvisioningFinished, err
	}
	mustExist := core.HostPathDirectory
	return &core.PersistentVolume{
		ObjectMeta: meta.ObjectMeta{Name: options.PVName, Annotations: map[string]string{folderKey: folder}},
		Spec: core.PersistentVolumeSpec{
			PersistentVolumeReclaimPolicy: *options.StorageClass.ReclaimPolicy,
			AccessModes:                   options.PVC.Spec.AccessModes,
			Capacity: core.ResourceList{
				core.ResourceStorage: options.PVC.Spec.Resources.Requests[core.ResourceStorage],
			},
			PersistentVolumeSource: core.PersistentVolumeSource{
				HostPath: &core.HostPathVolumeSource{Path: folder, Type: &mustExist},
			},
		},
	}, controller.ProvisioningFinished, nil
}

// Delete removes the folder, if it is directly under the root.
func (v folderVolumes) Delete(_ context.Context, volume *core.PersistentVolume) error {
	folder := volume.Annotations[folderKey]
	if filepath.Dir(folder) != filepath.Clean(v.root) {
		return &controller.IgnoredError{Reason: "not under this provisioner's root"}
	}
	return os.RemoveAll(folder)
}

// expandClaims gives each bound claim the capacity that it requests. A folder has no size, so only the status changes.
func expandClaims(ctx context.Context, client kubernetes.Interface) error {
	expand := func(_, changed any) {
		claim := changed.(*core.PersistentVolumeClaim).DeepCopy()
		class, requests := claim.Spec.StorageClassName, claim.Spec.Resources.Requests
		if class == nil || *class != expandingClass || claim.Status.Phase != core.ClaimBound ||
			claim.Status.Capacity.Storage().Cmp(*requests.Storage()) >= 0 {
			return
		}
		claim.Status.Capacity = requests
		claims := client.CoreV1().PersistentVolumeClaims(claim.Namespace)
		if _, err := claims.UpdateStatus(ctx, claim, meta.UpdateOptions{}); err != nil {
			log.Printf("the expansion is tried again at the next resync: %v", err)
		}
	}
	factory := informers.NewSharedInformerFactory(client, 10*time.Second)
	informer := factory.Core().V1().PersistentVolumeClaims().Informer()
	_, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{UpdateFunc: expand})
	factory.Start(ctx.Done())
	return err
}

func runFolderVolumes(arguments []string) error {
	flags := flag.NewFlagSet("folder-volumes", flag.ExitOnError)
	kubeconfig := flags.String("kubeconfig", "", "path of the kubeconfig file")
	root := flags.String("root", "", "folder that holds the volumes")
	if err := flags.Parse(arguments); err != nil {
		return err
	}
	config, err := clientcmd.BuildConfigFromFlags("", *kubeconfig)
	if err != nil {
		return err
	}
	config.QPS, config.Burst = 200, 400 // a benchmark asks for hundreds of volumes at once
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := expandClaims(ctx, client); err != nil {
		return err
	}
	controller.NewProvisionController(ctx, client, provisionerName, folderVolumes{*root},
		controller.LeaderElection(false), controller.Threadiness(8)).Run(ctx)
	return nil
}
