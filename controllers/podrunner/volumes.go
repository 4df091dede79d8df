package podrunner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// rootFS is the container's file system. It has only the volume mounts and the termination log.
type rootFS struct {
	vfs.FS
	terminationLog string      // path on this machine
	full           func() bool // reports whether the volumes are full
}

// FreeSpace implements vfs.FS. Writes succeed even on a full volume, so the member must check the free
// space itself.
func (f *rootFS) FreeSpace(dir string) (int64, error) {
	if f.full() {
		return 0, nil
	}
	return f.FS.FreeSpace(dir)
}

// reset creates an empty termination log for the next container, as the kubelet does. The program only
// writes to it if it exists.
func (f *rootFS) reset() error { return os.WriteFile(f.terminationLog, nil, 0o600) }

// terminationMessage returns what the container wrote to its termination log.
func (f *rootFS) terminationMessage() string {
	b, err := os.ReadFile(f.terminationLog)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// mount builds the container's file system.
func (p *pod) mount(ctx context.Context) (*rootFS, error) {
	container := mainContainer(p.obj)
	if err := os.MkdirAll(p.dir, 0o700); err != nil {
		return nil, err
	}
	root := &rootFS{
		terminationLog: filepath.Join(p.dir, "termination-log"),
		full:           func() bool { return p.runner.faults.has(fullDisk, p.key) },
	}
	table := map[string]string{container.TerminationMessagePath: root.terminationLog}
	var readOnly []string
	dirs := map[string]string{} // by volume, which may have several mounts
	for _, m := range container.VolumeMounts {
		dir, prepared := dirs[m.Name]
		if !prepared {
			var err error
			if dir, err = p.volume(ctx, m.Name); err != nil {
				return nil, fmt.Errorf("mount spec.volumes[%s]: %w", m.Name, err)
			}
			dirs[m.Name] = dir
		}

		m.MountPath = filepath.Join("/", m.MountPath)
		table[m.MountPath] = filepath.Join(dir, m.SubPath)
		if _, err := os.Stat(table[m.MountPath]); err != nil { // an emptyDir or a new subPath has no directory yet
			if err := os.MkdirAll(table[m.MountPath], 0o700); err != nil {
				return nil, err
			}
		}
		if m.ReadOnly || dir == p.configDir(m.Name) {
			readOnly = append(readOnly, m.MountPath)
		}
	}
	root.FS = vfs.WithFaults(vfs.Mount(vfs.OS, table), func(c vfs.Call) error {
		if c.Op.Writes() && slices.ContainsFunc(readOnly, func(dir string) bool { return strings.HasPrefix(c.Path+"/", dir+"/") }) {
			return syscall.EROFS
		}
		return nil
	})
	return root, nil
}

// volume returns the directory that backs one of the pod's volumes. Like the kubelet, it waits for
// a missing source. A volume of a kind that is not simulated is empty.
func (p *pod) volume(ctx context.Context, name string) (string, error) {
	i := slices.IndexFunc(p.obj.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == name })
	if i < 0 {
		return "", errors.New("no such volume")
	}
	ofOperator := name == "data" || name == "config" || strings.HasPrefix(name, "kraft-operator-")
	required := ofOperator || !p.runner.options.OptionalVolumes
	mounts := func(source string, obj client.Object) bool { return required || p.find(ctx, source, obj) }

	switch v := &p.obj.Spec.Volumes[i]; {
	case v.DownwardAPI != nil:
		return p.downwardVolume(ctx, name, v.DownwardAPI)
	case v.PersistentVolumeClaim != nil && mounts(v.PersistentVolumeClaim.ClaimName, &corev1.PersistentVolumeClaim{}):
		return p.claimVolume(ctx, v.PersistentVolumeClaim.ClaimName)
	case v.Secret != nil && mounts(v.Secret.SecretName, &corev1.Secret{}):
		return p.secretVolume(ctx, name, v.Secret.SecretName)
	case v.ConfigMap != nil && mounts(v.ConfigMap.Name, &corev1.ConfigMap{}):
		return p.configVolume(ctx, name, v.ConfigMap)
	}
	return filepath.Join(p.dir, "empty", name), nil
}

func (p *pod) claimVolume(ctx context.Context, name string) (string, error) {
	var pvc corev1.PersistentVolumeClaim
	err := p.wait(ctx, func() (bool, error) {
		err := p.runner.reader.Get(ctx, client.ObjectKey{Namespace: p.key.Namespace, Name: name}, &pvc)
		return err == nil && pvc.Status.Phase == corev1.ClaimBound, client.IgnoreNotFound(err)
	})
	if err != nil {
		return "", err
	}
	dir := p.runner.VolumeDir(&pvc)
	return dir, os.MkdirAll(dir, 0o700)
}

func (p *pod) configDir(volume string) string { return filepath.Join(p.dir, "volumes", volume) }

func (p *pod) configVolume(ctx context.Context, volume string, source *corev1.ConfigMapVolumeSource) (string, error) {
	var cm corev1.ConfigMap
	err := p.wait(ctx, func() (bool, error) {
		err := p.runner.reader.Get(ctx, client.ObjectKey{Namespace: p.key.Namespace, Name: source.Name}, &cm)
		return err == nil, client.IgnoreNotFound(err)
	})
	if err != nil {
		return "", err
	}
	dir := p.configDir(volume)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	names := map[string]string{} // the file name for each key of the ConfigMap
	for key := range cm.Data {
		names[key] = key
	}
	if len(source.Items) > 0 {
		clear(names)
		for _, item := range source.Items {
			names[item.Key] = item.Path
		}
	}
	for key, file := range names {
		if err := writeItem(dir, file, cm.Data[key]); err != nil {
			return "", err
		}
	}
	return dir, nil
}

// writeItem atomically replaces a file of a volume. Its path may have folders.
func writeItem(dir, path, text string) error {
	file, temp := filepath.Join(dir, path), filepath.Join(dir, "..item")
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(temp, []byte(text), 0o600); err != nil {
		return err
	}
	return os.Rename(temp, file)
}

// wait polls until the function ask returns true. It retries after API errors, because a real node
// survives an outage of the API server. It gives up only if a request is denied or ctx ends.
func (p *pod) wait(ctx context.Context, ask func() (bool, error)) error {
	for {
		ok, err := ask()
		if ok {
			return nil
		}
		if apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(mountPeriod):
		}
	}
}
