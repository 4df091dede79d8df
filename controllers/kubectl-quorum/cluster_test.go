package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// onlySPDY responds to a request for a WebSocket with this code. Over SPDY, it forwards to a port that sends "hello".
func onlySPDY(code int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			http.Error(w, "forbidden", code)
			return
		}
		if _, err := httpstream.Handshake(r, w, []string{portforward.PortForwardProtocolV1Name}); err != nil {
			return
		}
		conn := spdy.NewResponseUpgrader().UpgradeResponse(w, r, func(stream httpstream.Stream, accepted <-chan struct{}) error {
			go func() {
				<-accepted
				if stream.Headers().Get(corev1.StreamType) == corev1.StreamTypeData {
					_, _ = io.WriteString(stream, "hello")
				}
				_ = stream.Close()
			}()
			return nil
		})
		if conn != nil {
			<-conn.CloseChan()
		}
	}
}

func TestForwardingFallsBackToSPDY(t *testing.T) {
	for name, code := range map[string]int{"a Role with only create": http.StatusForbidden, "a proxy without WebSocket": http.StatusBadRequest} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(onlySPDY(code))
			defer server.Close()
			config := &rest.Config{Host: server.URL}
			c := &cluster{config: config, kube: kubernetes.NewForConfigOrDie(config)}
			conn, err := c.tunnel(t.Context(), &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders-0"}}, 8080)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if got, err := io.ReadAll(conn); string(got) != "hello" || c.forwardingDenied() != nil {
				t.Errorf("read %q (%v), want hello; the plugin reports: %v", got, err, c.forwardingDenied())
			}
		})
	}
}

func TestCommandsBeginAtTheLeaderIfItsPodRuns(t *testing.T) {
	var members []corev1.Pod
	for _, id := range []string{"0", "1", "2"} {
		pod := corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodRunning}}
		pod.Labels = map[string]string{v1alpha1.LabelNodeID: id}
		members = append(members, pod)
	}
	members[1].Status.Phase = corev1.PodPending

	for leader, want := range map[*v1alpha1.LeaderStatus]string{nil: "q-0 q-2", {NodeID: 1}: "q-0 q-2", {NodeID: 2}: "q-2 q-0"} {
		mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Name: "q"}}
		mq.Status.Leader = leader
		var pods []string
		for _, address := range runningAddresses(mq, members, 9092) {
			pod, _, _ := strings.Cut(address, ".")
			pods = append(pods, pod)
		}
		if got := strings.Join(pods, " "); got != want {
			t.Errorf("with the leader %+v, the order is %s, want %s", leader, got, want)
		}
	}
}
