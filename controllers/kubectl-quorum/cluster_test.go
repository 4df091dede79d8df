package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"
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
