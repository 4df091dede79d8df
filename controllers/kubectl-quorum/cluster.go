package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/go-logr/logr"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/httpstream" //nolint:staticcheck // the one that client-go takes
	"k8s.io/client-go/kubernetes"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/transport/spdy"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/cli"
)

// cluster is where the flags say: the API server, a namespace, and the way to the members in it.
type cluster struct {
	client.Client
	kube      kubernetes.Interface
	env       *cli.Env
	out       io.Writer
	progress  io.Writer
	config    *rest.Config
	namespace string
	dialPod   func(ctx context.Context, pod *corev1.Pod, port int) (net.Conn, error) // nil: through the API server

	kubeconfig string
	overrides  clientcmd.ConfigOverrides

	members []corev1.Pod // of the quorum that is asked
	mu      sync.Mutex
	tunnels map[string]func() (local int, err error) // by Pod and port
	refused error                                    // why no tunnel may be made
}

func (c *cluster) bind(flags *pflag.FlagSet) {
	flags.StringVar(&c.kubeconfig, "kubeconfig", "", "path of the kubeconfig file")
	clientcmd.BindOverrideFlags(&c.overrides, flags, clientcmd.RecommendedConfigOverrideFlags(""))
	flags.VisitAll(func(f *pflag.Flag) { // all of kubectl's work; help shows those that people use
		f.Hidden = !slices.Contains([]string{"kubeconfig", clientcmd.FlagContext, clientcmd.FlagNamespace}, f.Name)
	})
}

// connect reads the kubeconfig. Tests have connected already.
func (c *cluster) connect() error {
	if c.Client != nil {
		return nil
	}
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = c.kubeconfig
	loaded := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &c.overrides)
	var err error
	if c.config, err = loaded.ClientConfig(); err != nil {
		return err
	}
	c.config.QPS = -1 // a few requests, and a person who waits
	if c.namespace, _, err = loaded.Namespace(); err != nil {
		return err
	}
	scheme := runtime.NewScheme()
	if err := errors.Join(clientgoscheme.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		return err
	}
	if c.kube, err = kubernetes.NewForConfig(c.config); err != nil {
		return err
	}
	c.Client, err = client.New(c.config, client.Options{Scheme: scheme})
	return err
}

// quorum reads the MetadataQuorum that args name, or the only one of the namespace, and its members' Pods.
func (c *cluster) quorum(ctx context.Context, args []string) (*v1alpha1.MetadataQuorum, error) {
	if err := c.connect(); err != nil {
		return nil, err
	}
	var list v1alpha1.MetadataQuorumList
	if err := c.List(ctx, &list, client.InNamespace(c.namespace)); err != nil {
		return nil, fmt.Errorf("list MetadataQuorums in namespace %s: %w", c.namespace, err)
	}
	names := make([]string, 0, len(list.Items))
	for _, mq := range list.Items {
		names = append(names, mq.Name)
	}
	there := strings.Join(names, ", ")
	switch {
	case len(names) == 0:
		return nil, fmt.Errorf("there is no MetadataQuorum in namespace %s: choose another with --namespace", c.namespace)
	case len(args) == 0 && len(names) > 1:
		return nil, fmt.Errorf("which quorum? namespace %s has %s", c.namespace, there)
	case len(args) == 0:
		args = names
	}
	i := slices.Index(names, strings.TrimPrefix(args[0], "mq/"))
	if i < 0 {
		return nil, fmt.Errorf("there is no MetadataQuorum %s in namespace %s, which has %s", args[0], c.namespace, there)
	}
	return &list.Items[i], c.findMembers(ctx, &list.Items[i])
}

func (c *cluster) findMembers(ctx context.Context, mq *v1alpha1.MetadataQuorum) error {
	var pods corev1.PodList
	if err := c.List(ctx, &pods, client.InNamespace(mq.Namespace), client.MatchingLabels{v1alpha1.LabelQuorum: mq.Name}); err != nil {
		return fmt.Errorf("list the members' Pods: %w", err)
	}
	c.members = slices.DeleteFunc(pods.Items, func(p corev1.Pod) bool { return p.Labels[v1alpha1.LabelFormat] != "" })
	slices.SortFunc(c.members, func(a, b corev1.Pod) int { return cmp.Compare(nodeID(&a), nodeID(&b)) })
	return nil
}

func nodeID(pod *corev1.Pod) int32 {
	id, _ := resources.NodeID(pod.Labels)
	return id
}

// locate is where cli.Remote finds a quorum: the members' own addresses, which dial knows.
func (c *cluster) locate(cmd *cobra.Command, name, listener string) ([]string, error) {
	mq, err := c.quorum(cmd.Context(), []string{name})
	if err != nil {
		return nil, err
	}
	port := resources.ControllerPort
	if listener == "CLIENT" {
		port = resources.ClientPort
	}
	var addresses []string
	for i := range c.members {
		if c.members[i].Status.Phase == corev1.PodRunning {
			addresses = append(addresses, net.JoinHostPort(resources.Host(mq, nodeID(&c.members[i])), strconv.Itoa(port)))
		}
	}
	if len(addresses) == 0 {
		return nil, fmt.Errorf("no member of %s runs: kubectl quorum explain %s says why", name, name)
	}
	return addresses, c.logIn(cmd, mq, listener)
}

// dial connects to a member by its Pod's address, or by its name in the cluster's DNS.
func (c *cluster) dial(ctx context.Context, _, address string) (net.Conn, error) {
	host, portText, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.Atoi(portText)
	if err != nil {
		return nil, err
	}
	name, _, _ := strings.Cut(host, ".")
	for i := range c.members {
		pod := &c.members[i]
		if pod.Name != name && (pod.Status.PodIP == "" || pod.Status.PodIP != host) {
			continue
		}
		if c.dialPod != nil {
			return c.dialPod(ctx, pod, port)
		}
		return c.tunnel(ctx, pod, port)
	}
	return nil, fmt.Errorf("%s is no member's address", host)
}

// tunnel connects to a port of a Pod by one of this machine, which is forwarded there until the Pod goes.
func (c *cluster) tunnel(ctx context.Context, pod *corev1.Pod, port int) (net.Conn, error) {
	key := fmt.Sprintf("%s:%d", pod.Name, port)
	c.mu.Lock()
	if c.tunnels == nil {
		c.tunnels = map[string]func() (int, error){}
	}
	open := c.tunnels[key]
	if open == nil {
		//nolint:contextcheck // the tunnel outlives the call that opens it
		open = sync.OnceValues(func() (int, error) { return c.forward(pod, port, func() { c.forget(key) }) })
		c.tunnels[key] = open
	}
	c.mu.Unlock()
	opened := make(chan struct{})
	go func() { // the API server may wait long for the kubelet of a dead node
		defer close(opened)
		_, _ = open()
	}()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-opened:
	}
	local, err := open() // the same answer again
	if err != nil {
		return nil, err
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(local)))
}

// forwardingDenied is why there is no way to any member, if the user lacks the right.
func (c *cluster) forwardingDenied() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.refused
}

func (c *cluster) forget(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.tunnels, key)
}

// forward is `kubectl port-forward`: by WebSocket, or by SPDY where a server or a proxy is old.
func (c *cluster) forward(pod *corev1.Pod, port int, ended func()) (local int, err error) {
	target := c.kube.CoreV1().RESTClient().Post().Resource("pods").Namespace(pod.Namespace).Name(pod.Name).SubResource("portforward").URL()
	dialer, err := newDialer(c.config, target)
	if err != nil {
		return 0, err
	}
	ready := make(chan struct{})
	// Whoever uses the connection is told what is wrong with it. The log would tell it again, in the midst of the answer.
	quiet := logr.NewContext(context.Background(), logr.Discard())
	f, err := portforward.NewOnAddressesWithContext(quiet, dialer, []string{"127.0.0.1"}, []string{fmt.Sprintf("0:%d", port)}, ready, io.Discard, io.Discard)
	if err != nil {
		return 0, err
	}
	failed := make(chan error, 1)
	go func() {
		failed <- f.ForwardPorts()
		ended()
	}()
	select {
	case err := <-failed:
		if strings.Contains(err.Error(), "forbidden") { // no typed error: it comes as the text of a failed upgrade
			c.mu.Lock()
			c.refused = fmt.Errorf("no way to the members without the right to create pods/portforward: %w", err)
			c.mu.Unlock()
		}
		return 0, err
	case <-ready:
	}
	ports, err := f.GetPorts()
	if err != nil {
		return 0, err
	}
	return int(ports[0].Local), nil
}

func newDialer(config *rest.Config, target *url.URL) (httpstream.Dialer, error) {
	transport, upgrader, err := spdy.RoundTripperFor(config)
	if err != nil {
		return nil, err
	}
	bySPDY := spdy.NewDialer(upgrader, &http.Client{Transport: transport}, http.MethodPost, target)
	byWebSocket, err := portforward.NewSPDYOverWebsocketDialer(target, config)
	if err != nil {
		return nil, err
	}
	return portforward.NewFallbackDialer(byWebSocket, bySPDY, func(err error) bool {
		return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err)
	}), nil
}
