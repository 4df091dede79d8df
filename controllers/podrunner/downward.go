package podrunner

import (
	"context"
	"os"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// downwardVolume exposes fields of the pod as files, and updates them until the pod stops.
func (p *pod) downwardVolume(ctx context.Context, volume string, source *corev1.DownwardAPIVolumeSource) (string, error) {
	dir := p.configDir(volume)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	items, written := source.DeepCopy().Items, map[string]string{}
	write := func(obj *corev1.Pod) error {
		for _, item := range items {
			text := (&pod{key: p.key, addr: p.addr, obj: obj}).field(item.FieldRef.FieldPath)
			if before, ok := written[item.Path]; ok && before == text {
				continue
			}
			if err := vfs.WriteFileAtomic(vfs.OS, filepath.Join(dir, item.Path), []byte(text)); err != nil {
				return err
			}
			written[item.Path] = text
		}
		return nil
	}
	if err := write(p.obj); err != nil {
		return "", err
	}
	p.runner.wg.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(secretPeriod):
			}
			var live corev1.Pod
			if p.runner.client.Get(ctx, p.key, &live) == nil && live.UID == p.uid {
				_ = write(&live) // the next iteration retries
			}
		}
	})
	return dir, nil
}
