package podrunner

import (
	"context"
	"os"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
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
			text := p.field(obj, item.FieldRef)
			if before, ok := written[item.Path]; ok && before == text {
				continue
			}
			if err := writeItem(dir, item.Path, text); err != nil {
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

// field returns a value of the downward API, or "" for one that is not simulated. ref is nil for a
// container's resources.
func (p *pod) field(obj *corev1.Pod, ref *corev1.ObjectFieldSelector) string {
	if ref == nil {
		return ""
	}
	switch ref.FieldPath {
	case "metadata.name":
		return obj.Name
	case "metadata.namespace":
		return obj.Namespace
	case "metadata.uid":
		return string(obj.UID)
	case "spec.nodeName":
		return obj.Spec.NodeName
	case "spec.serviceAccountName":
		return obj.Spec.ServiceAccountName
	case "status.podIP", "status.podIPs":
		return p.addr.String()
	case "status.hostIP", "status.hostIPs":
		return p.runner.network.gateway().String()
	}
	if key, ok := strings.CutPrefix(ref.FieldPath, "metadata.labels['"); ok {
		return obj.Labels[strings.TrimSuffix(key, "']")]
	}
	if key, ok := strings.CutPrefix(ref.FieldPath, "metadata.annotations['"); ok {
		return obj.Annotations[strings.TrimSuffix(key, "']")]
	}
	return ""
}
