package resources

import (
	"path"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

const keysDir = "/run/kraft-operator/encryption"

// podLocation is a backup location as a Pod sees it.
type podLocation struct {
	*v1alpha1.BackupLocation
	// prefix starts the names of its flags, volumes and directories. It is "" for the command's URL argument.
	prefix string
}

func locationOf(l *v1alpha1.BackupLocation) podLocation { return podLocation{BackupLocation: l} }

// LocationArgs returns the arguments with which a command in the backup's Pod accesses its location.
func LocationArgs(l *v1alpha1.BackupLocation) []string { return locationOf(l).args() }

// DescribeLocation returns a text that differs between locations.
func DescribeLocation(l *v1alpha1.BackupLocation) string {
	switch {
	case l.ClaimName != nil:
		return l.URL + " on PVC " + *l.ClaimName
	case l.Endpoint != nil:
		return HideCredentials(l.URL) + " at " + *l.Endpoint
	}
	return HideCredentials(l.URL)
}

var urlCredentials = regexp.MustCompile(`s3://([^/\s]*|[^/\s]*:\S*)@`)

// HideCredentials removes the keys from URLs of the form s3://KEY:SECRET@BUCKET in a text. A stored spec may have
// such a URL.
func HideCredentials(text string) string {
	return urlCredentials.ReplaceAllString(text, "s3://hidden@")
}

func (l podLocation) subPath() string {
	return strings.Trim(path.Clean(strings.TrimPrefix(l.URL, "file://")), "/")
}

func (l podLocation) directory() string { return path.Join("/"+l.prefix+"backups", l.subPath()) }

func (l podLocation) credentialsDir() string { return "/run/kraft-operator/" + l.prefix + "s3" }

func (l podLocation) args() []string {
	url := HideCredentials(l.URL)
	if l.ClaimName != nil {
		url = l.directory()
	}
	flag := func(name, value string) string { return "--" + l.prefix + name + "=" + value }
	args := []string{url}
	if l.prefix != "" {
		args[0] = flag("url", url)
	}
	if l.Endpoint != nil {
		args = append(args, flag("endpoint", *l.Endpoint))
	}
	if l.Region != nil {
		args = append(args, flag("region", *l.Region))
	}
	if l.Addressing != nil {
		args = append(args, flag("addressing", addressingFlags[*l.Addressing]))
	}
	if l.SecretName != nil {
		args = append(args, flag("credentials-dir", l.credentialsDir()))
	}
	if l.EncryptionSecretName != nil {
		args = append(args, flag("key-file", keysDir+"/keys"))
	}
	return args
}

var addressingFlags = map[v1alpha1.Addressing]string{
	v1alpha1.AddressingAuto: "auto", v1alpha1.AddressingPath: "path", v1alpha1.AddressingVirtualHosted: "virtual-hosted",
}

// mount adds the location's PVC and Secrets to a Pod, and returns the arguments that refer to the location.
func (l podLocation) mount(pod *corev1.Pod) []string {
	s, c := &pod.Spec, &pod.Spec.Containers[0]
	mountSecret := func(volume, dir, secret string) {
		source := &corev1.SecretVolumeSource{SecretName: secret}
		if s.SecurityContext.FSGroup != nil {
			// Restrict the mode only with fsGroup. Without it the files belong to root, and must stay readable by all.
			source.DefaultMode = new(int32(0o440))
		}
		s.Volumes = append(s.Volumes, corev1.Volume{Name: volume, VolumeSource: corev1.VolumeSource{Secret: source}})
		c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: volume, MountPath: dir, ReadOnly: true})
	}
	if l.ClaimName != nil {
		claim := corev1.PersistentVolumeClaimVolumeSource{ClaimName: *l.ClaimName}
		// The kubelet cannot mount one PVC as two volumes of a Pod.
		i := slices.IndexFunc(s.Volumes, func(v corev1.Volume) bool {
			return v.PersistentVolumeClaim != nil && *v.PersistentVolumeClaim == claim
		})
		if i < 0 {
			i = len(s.Volumes)
			s.Volumes = append(s.Volumes, corev1.Volume{
				Name: "kraft-operator-" + l.prefix + "backups", VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &claim},
			})
		}
		// The directory is mounted as a subPath, which the kubelet creates.
		c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: s.Volumes[i].Name, MountPath: l.directory(), SubPath: l.subPath()})
		// A PVC of backups has very many files, so do not let the kubelet change their ownership at every mount.
		s.SecurityContext.FSGroupChangePolicy = new(corev1.FSGroupChangeOnRootMismatch)
	}
	if l.SecretName != nil {
		mountSecret("kraft-operator-"+l.prefix+"s3", l.credentialsDir(), *l.SecretName)
	}
	if l.EncryptionSecretName != nil {
		mountSecret("kraft-operator-encryption", keysDir, *l.EncryptionSecretName)
	}
	return l.args()
}
