package podrunner

import (
	"context"
	"os"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// secretPeriod is how long a change of a Secret may take to reach a pod. A real kubelet needs a minute
// or two.
const secretPeriod = 300 * time.Millisecond

// secretVolume waits for a Secret and keeps its files up to date while the pod runs. The files remain
// if the Secret is deleted.
func (p *pod) secretVolume(ctx context.Context, volume, name string) (string, error) {
	dir, version := p.configDir(volume), ""
	update := func() (bool, error) {
		var s corev1.Secret
		err := p.runner.client.Get(ctx, client.ObjectKey{Namespace: p.key.Namespace, Name: name}, &s)
		if err == nil && s.ResourceVersion != version {
			if err = swapFiles(dir, &s); err == nil {
				version = s.ResourceVersion
			}
		}
		return err == nil, err
	}
	if err := p.wait(ctx, update); err != nil {
		return "", err
	}
	p.runner.wg.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(secretPeriod):
				_, _ = update() // the next iteration retries
			}
		}
	})
	return dir, nil
}

// swapFiles replaces all files atomically through a symbolic link, as the kubelet does.
func swapFiles(link string, s *corev1.Secret) error {
	dir := link + "." + s.ResourceVersion
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for name, content := range s.Data {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			return err
		}
	}
	if err := os.Symlink(filepath.Base(dir), dir+".link"); err != nil {
		return err
	}
	return os.Rename(dir+".link", link)
}
