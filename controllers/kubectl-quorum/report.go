package main

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func newReport(c *cluster) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "report [NAME]",
		Short: "Write state and logs of a quorum into one file, for a bug report",
		Long: `Write state and logs of a quorum and of the operator into one ZIP file, for a bug report.

The report contains no records and no Secrets. It includes the images, resources and scheduling rules of Pods. It leaves
out environment variables, arguments, annotation values, other containers' logs, and log lines about other quorums.`,
		Args: cobra.MaximumNArgs(1),
	}
	cmd.Flags().StringVarP(&file, "file", "f", "", "the file to write, which must be new or an earlier report (default: NAME-report-TIME.zip)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkReplaceable(file); err != nil {
			return err
		}

		mq, err := c.quorum(cmd.Context(), args)
		if err != nil {
			return err
		}
		now := time.Now().UTC()
		if file == "" {
			file = fmt.Sprintf("%s-report-%s.zip", mq.Name, now.Format("20060102-150405"))
		}
		var content bytes.Buffer
		r := &report{cluster: c, zip: zip.NewWriter(&content), now: now}
		if err := r.collect(cmd.Context(), mq); err != nil {
			return err
		}
		if err := os.WriteFile(file, content.Bytes(), 0o600); err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.out, "%s (%d KB). Review it before you share it.\n", file, (content.Len()+1023)/1024)
		return err
	}
	return cmd
}

// These files are in every report.
const (
	quorumFile = "quorum.yaml"
	statusFile = "status.txt"
)

// checkReplaceable fails if writing a file would destroy anything but an earlier report. In other
// commands -f names a manifest to read, so that mistake is easy to make.
func checkReplaceable(file string) error {
	info, err := os.Stat(file)
	if hasContent := err == nil && info.Mode().IsRegular() && info.Size() > 0; !hasContent {
		return nil
	}

	if earlier, err := zip.OpenReader(file); err == nil {
		defer earlier.Close()
		has := func(name string) bool {
			return slices.ContainsFunc(earlier.File, func(f *zip.File) bool { return f.Name == name })
		}
		if has(quorumFile) && has(statusFile) {
			return nil
		}
	}
	return fmt.Errorf("--file %s exists, and is not a report: name a new file", file)
}

// report writes the ZIP file of `kubectl quorum report`. Reports are made when things are broken, so a
// failure to collect something does not stop it: it lists such failures in missing.txt.
type report struct {
	*cluster
	zip     *zip.Writer
	now     time.Time
	missing strings.Builder
}

func (r *report) collect(ctx context.Context, mq *v1alpha1.MetadataQuorum) error {
	fmt.Fprintln(r.progress, "reading the quorum's objects")
	r.add(quorumFile, func() ([]byte, error) { return yaml.Marshal(visibleQuorum(mq)) })
	r.add(statusFile, func() ([]byte, error) {
		return text(func(w io.Writer) error { return showStatus(w, mq, r.members, r.revisions(ctx, mq)) })
	})
	r.add("explain.txt", func() ([]byte, error) {
		e, err := r.explain(ctx, mq)
		if err != nil {
			return nil, err
		}
		return text(e.show)
	})
	r.add("pods.yaml", func() ([]byte, error) {
		pods := make([]corev1.Pod, 0, len(r.members))
		for i := range r.members {
			pods = append(pods, visiblePod(&r.members[i]))
		}
		return yaml.Marshal(pods)
	})
	r.add("claims.yaml", func() ([]byte, error) {
		var claims corev1.PersistentVolumeClaimList
		err := r.List(ctx, &claims, client.InNamespace(mq.Namespace), client.MatchingLabels{v1alpha1.LabelQuorum: mq.Name})
		for i := range claims.Items {
			claims.Items[i].ObjectMeta = visibleMeta(&claims.Items[i].ObjectMeta)
		}
		return marshal(claims.Items, err)
	})
	r.add("events.txt", func() ([]byte, error) { return r.events(ctx, mq) })
	for i := range r.members {
		pod := &r.members[i]
		fmt.Fprintf(r.progress, "asking %s\n", pod.Name)
		r.add(pod.Name+"/status.json", func() ([]byte, error) { return r.get(ctx, pod, status.MemberPath) })
		r.add(pod.Name+"/metrics.txt", func() ([]byte, error) { return r.get(ctx, pod, "/metrics") })
		r.add(pod.Name+"/log.txt", func() ([]byte, error) { return r.log(ctx, pod, resources.ContainerName, false) })
		if restarted(pod) {
			r.add(pod.Name+"/log-before-restart.txt", func() ([]byte, error) { return r.log(ctx, pod, resources.ContainerName, true) })
		}
	}
	r.backup(ctx, mq)
	fmt.Fprintln(r.progress, "reading the operator's log")
	r.operator(ctx, mq)
	if r.missing.Len() > 0 {
		r.add("missing.txt", func() ([]byte, error) { return []byte(r.missing.String()), nil })
	}
	return r.zip.Close()
}

// add writes a file, or records why its content is missing.
func (r *report) add(name string, content func() ([]byte, error)) {
	data, err := content()
	if err == nil {
		var w io.Writer
		if w, err = r.zip.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: r.now}); err == nil {
			_, err = w.Write(data)
		}
	}
	if err != nil {
		fmt.Fprintf(&r.missing, "%s: %v\n", name, err)
		fmt.Fprintf(r.progress, "  without %s: %v\n", name, err)
	}
}

func text(write func(io.Writer) error) ([]byte, error) {
	var b bytes.Buffer
	err := write(&b)
	return b.Bytes(), err
}

func marshal(v any, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return yaml.Marshal(v)
}

func (r *report) events(ctx context.Context, mq *v1alpha1.MetadataQuorum) ([]byte, error) {
	var list corev1.EventList
	if err := r.List(ctx, &list, client.InNamespace(mq.Namespace)); err != nil {
		return nil, err
	}
	var b bytes.Buffer
	for _, e := range list.Items {
		if !belongsTo(mq, e.InvolvedObject) {
			continue
		}
		at := e.LastTimestamp.Time
		if at.IsZero() {
			at = e.EventTime.Time
		}
		fmt.Fprintf(&b, "%s %s %s %s/%s: %s\n", at.UTC().Format(time.RFC3339), e.Type, e.Reason, e.InvolvedObject.Kind, e.InvolvedObject.Name, e.Message)
	}
	return b.Bytes(), nil
}

// get sends a request to a member's HEALTH listener.
func (r *report) get(ctx context.Context, pod *corev1.Pod, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	transport := &http.Transport{DialContext: r.dial, DisableKeepAlives: true}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(pod.Name, fmt.Sprint(resources.HealthPort))+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(io.LimitReader(response.Body, maxLog))
}

// maxLog limits each log to its last 16 MiB.
const maxLog = 16 << 20

// log returns the end of a container's log. It does not set LimitBytes, because the kubelet would
// count those bytes from the oldest of the TailLines, and cut off the newest lines.
func (r *report) log(ctx context.Context, pod *corev1.Pod, container string, previous bool) ([]byte, error) {
	lines, err := r.kube.CoreV1().Pods(pod.Namespace).GetLogs(pod.Name, &corev1.PodLogOptions{
		Container: container, Previous: previous, Timestamps: true, TailLines: new(int64(50_000)),
	}).Stream(ctx)
	if err != nil {
		return nil, err
	}
	defer lines.Close()
	return lastLines(lines, maxLog)
}

// lastLines reads to the end, and returns the last whole lines that fit into maxBytes.
func lastLines(r io.Reader, maxBytes int) ([]byte, error) {
	var kept []byte
	block := make([]byte, 64<<10)
	for {
		n, err := r.Read(block)
		kept = append(kept, block[:n]...)
		switch {
		case errors.Is(err, io.EOF):
			if cut := len(kept) - maxBytes; cut > 0 {
				_, kept, _ = bytes.Cut(kept[cut-1:], []byte("\n"))
			}
			return kept, nil
		case err != nil:
			return nil, err
		case len(kept) > 2*maxBytes: // keep one extra byte to see whether a line starts at the cut
			kept = append(kept[:0], kept[len(kept)-maxBytes-1:]...)
		}
	}
}

func restarted(pod *corev1.Pod) bool {
	for _, s := range pod.Status.ContainerStatuses {
		if s.Name == resources.ContainerName && s.RestartCount > 0 {
			return true
		}
	}
	return false
}

// operator adds the log of every operator Pod that the user can read.
func (r *report) operator(ctx context.Context, mq *v1alpha1.MetadataQuorum) {
	var pods corev1.PodList
	err := r.List(ctx, &pods, client.MatchingLabels{"app.kubernetes.io/name": operatorName})
	if err == nil && len(pods.Items) == 0 {
		err = errors.New("there is no Pod with the label app.kubernetes.io/name=kraft-operator")
	}
	if err != nil {
		r.add("operator", func() ([]byte, error) { return nil, err })
	}
	for i := range pods.Items {
		pod := &pods.Items[i]
		r.add("operator/"+pod.Name+".txt", func() ([]byte, error) {
			log, err := r.log(ctx, pod, "manager", false)
			return linesAbout(mq, log), err
		})
	}
}

// linesAbout removes the lines that concern other quorums from the operator's log. Lines that name no
// object are kept, such as those about the operator's start or a crash.
func linesAbout(mq *v1alpha1.MetadataQuorum, log []byte) (kept []byte) {
	for line := range bytes.Lines(log) {
		var entry struct{ Namespace, Name, Object json.RawMessage }
		if start := bytes.Index(line, []byte(`{"`)); start >= 0 && json.Unmarshal(line[start:], &entry) != nil {
			continue
		}
		ours := string(entry.Namespace) == strconv.Quote(mq.Namespace) && string(entry.Name) == strconv.Quote(mq.Name)
		if ours || entry.Namespace == nil && entry.Object == nil {
			kept = append(kept, line...)
		}
	}
	return kept
}

// belongsTo reports whether an object has a name that the operator gives this quorum's objects. It
// cannot look up the object's labels, because the most useful events are about Pods and PVCs that have
// been deleted.
func belongsTo(mq *v1alpha1.MetadataQuorum, object corev1.ObjectReference) bool {
	const route = `-external-(\d+|bootstrap)`
	suffix, known := map[string]string{
		"MetadataQuorum":        ``,
		"Pod":                   `-\d+(-format|-recover)?|-backup`,
		"PersistentVolumeClaim": `-\d+-[0-9a-z]{8}`,
		"PodDisruptionBudget":   `-(voters|observers)`,
		"Service":               `-peers|-bootstrap|-\d+|` + route,
		resources.TCPRoute:      route,
		resources.TLSRoute:      route,
	}[object.Kind]
	return known && regexp.MustCompile("^"+regexp.QuoteMeta(mq.Name)+"("+suffix+")$").MatchString(object.Name)
}

// visibleQuorum returns a copy of the resource without potentially secret values.
func visibleQuorum(mq *v1alpha1.MetadataQuorum) *v1alpha1.MetadataQuorum {
	out := mq.DeepCopy()
	out.ObjectMeta = visibleMeta(&mq.ObjectMeta)
	for _, template := range []**runtime.RawExtension{&out.Spec.PodTemplate, &out.Spec.Observers.PodTemplate} {
		if *template != nil {
			*template = visibleTemplate(*template)
		}
	}
	spec := &out.Spec
	if spec.External != nil {
		redact(spec.External.Annotations)
	}
	if spec.Storage != nil && spec.Storage.Annotations != nil {
		redact(*spec.Storage.Annotations)
	}
	if spec.Services != nil {
		redact(spec.Services.Annotations)
	}
	if spec.Security != nil && spec.Security.UserSecrets != nil {
		redact(spec.Security.UserSecrets.Annotations)
	}
	redactBackup(spec)
	return out
}

func redact[V ~string](annotations map[string]V) {
	for key := range annotations {
		annotations[key] = "(redacted)"
	}
}

func visibleTemplate(raw *runtime.RawExtension) *runtime.RawExtension {
	var t corev1.PodTemplateSpec
	if err := yaml.Unmarshal(raw.Raw, &t); err != nil {
		t = corev1.PodTemplateSpec{} // omit an invalid template: the quorum's status already reports the problem
	}
	t.ObjectMeta, t.Spec = visibleMeta(&t.ObjectMeta), visibleSpec(&t.Spec)
	data, err := yaml.Marshal(t)
	if err == nil {
		data, err = yaml.YAMLToJSON(data)
	}
	if err != nil {
		panic(err) // cannot happen: a Pod template always marshals
	}
	return &runtime.RawExtension{Raw: data}
}

// visiblePod returns a copy of a Pod without potentially secret values. That includes the termination
// messages of all containers but the member's, which can contain the end of their logs.
func visiblePod(pod *corev1.Pod) corev1.Pod {
	out := corev1.Pod{ObjectMeta: visibleMeta(&pod.ObjectMeta), Spec: visibleSpec(&pod.Spec), Status: *pod.Status.DeepCopy()}
	for _, statuses := range [][]corev1.ContainerStatus{out.Status.InitContainerStatuses, out.Status.ContainerStatuses, out.Status.EphemeralContainerStatuses} {
		for i := range statuses {
			for _, state := range []*corev1.ContainerState{&statuses[i].State, &statuses[i].LastTerminationState} {
				if statuses[i].Name != resources.ContainerName && state.Terminated != nil {
					state.Terminated.Message = ""
				}
			}
		}
	}
	return out
}

// visibleMeta returns a copy of the metadata with only the operator's annotations. Other annotations
// can contain whole manifests, including secret values.
func visibleMeta(m *metav1.ObjectMeta) metav1.ObjectMeta {
	out := metav1.ObjectMeta{
		Name: m.Name, Namespace: m.Namespace, UID: m.UID, ResourceVersion: m.ResourceVersion, Generation: m.Generation,
		CreationTimestamp: m.CreationTimestamp, DeletionTimestamp: m.DeletionTimestamp, DeletionGracePeriodSeconds: m.DeletionGracePeriodSeconds,
		Labels: m.Labels, OwnerReferences: m.OwnerReferences, Finalizers: m.Finalizers,
	}
	for k, v := range m.Annotations {
		if strings.HasPrefix(k, v1alpha1.GroupVersion.Group+"/") {
			metav1.SetMetaDataAnnotation(&out, k, v)
		}
	}
	return out
}

// visibleSpec copies only known harmless fields, so that new fields are left out by default.
func visibleSpec(s *corev1.PodSpec) corev1.PodSpec {
	out := corev1.PodSpec{
		NodeName: s.NodeName, NodeSelector: s.NodeSelector, Affinity: s.Affinity, Tolerations: s.Tolerations,
		TopologySpreadConstraints: s.TopologySpreadConstraints, PriorityClassName: s.PriorityClassName, Priority: s.Priority,
		TerminationGracePeriodSeconds: s.TerminationGracePeriodSeconds, SecurityContext: s.SecurityContext,
		RuntimeClassName: s.RuntimeClassName, SchedulerName: s.SchedulerName,
	}
	visible := func(containers []corev1.Container) (list []corev1.Container) {
		for _, c := range containers {
			list = append(list, corev1.Container{Name: c.Name, Image: c.Image, Resources: c.Resources, SecurityContext: c.SecurityContext})
		}
		return list
	}
	out.InitContainers, out.Containers = visible(s.InitContainers), visible(s.Containers)
	return out
}
