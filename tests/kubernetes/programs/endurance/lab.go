package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	namespace        = "demo"
	resourcePath     = "/apis/quorate.io/v1alpha1/namespaces/" + namespace + "/"
	clusterPath      = "quorateclusters/kv"
	memberSelector   = "app.kubernetes.io/name=quorate,apps.kubernetes.io/pod-index"
	operatorSelector = "app.kubernetes.io/name=quorate-operator"
	// The NodePort of the hosted API server, on the lab's first node.
	guestURL = "https://10.90.0.11:30443"
)

// lab reaches the Kubernetes that runs the operator (host), and the API server under test (guest).
type lab struct {
	// The name of the pod whose volume was deleted in this round.
	lostVolume atomic.Value
	// The name of the pod whose volume the test has filled.
	filledVolume atomic.Value
	// The ID of the last container that the test killed.
	killedContainer atomic.Value
	// The time of the last restore. Until is zero while it runs.
	lastRestore atomic.Pointer[window]

	// The number of events so far with the member faults, a wrong clock and a disk rollback.
	faultEvents, clockEvents, rollbackEvents int

	host, guest      *kubernetes.Clientset
	workload         *workload
	quota            int64
	evaluator, rules string
}

// resource has the fields that the checks read from Quorate's resources.
type resource struct {
	Metadata meta.ObjectMeta
	Spec     struct {
		// Verify is a boolean in a backup, and an object in a schedule.
		Verify any
		Config struct{ QuotaBackendBytes int64 }
	}
	Status struct {
		ObservedGeneration int64
		Operation          map[string]any
		Conditions         []meta.Condition
		Members            []struct{ Name, ID, Role, Phase string }
		Incremental        struct{ CoveredUntil meta.Time }
		Windows            []window
	}
}

func (r *resource) condition(kind string) meta.Condition {
	for _, condition := range r.Status.Conditions {
		if condition.Type == kind {
			return condition
		}
	}
	return meta.Condition{Type: kind}
}

func connect(ctx context.Context, evaluator, rules string) (*lab, error) {
	host, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		return nil, err
	}
	guest := &rest.Config{Host: guestURL, BearerToken: "guest-token", QPS: -1}
	host.QPS, guest.Insecure, guest.DisableCompression, guest.ContentType = -1, true, true, runtime.ContentTypeProtobuf
	l := &lab{host: kubernetes.NewForConfigOrDie(host), guest: kubernetes.NewForConfigOrDie(guest), evaluator: evaluator, rules: rules}
	var cluster resource
	err = l.get(ctx, clusterPath, &cluster)
	l.quota = cluster.Spec.Config.QuotaBackendBytes
	return l, err
}

// perVolumeGiB scales a duration for work that is proportional to the data. The quota is half of a volume.
func (l *lab) perVolumeGiB(duration time.Duration) time.Duration {
	return time.Duration(l.quota>>29) * duration
}

func (l *lab) get(ctx context.Context, path string, into any) error {
	body, err := l.host.RESTClient().Get().AbsPath(resourcePath + path).DoRaw(ctx)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

func (l *lab) patchSpec(ctx context.Context, spec string) error {
	return l.patch(ctx, clusterPath, spec)
}

func (l *lab) patch(ctx context.Context, path, spec string) error {
	body := fmt.Appendf(nil, `{"spec":%s}`, spec)
	return l.host.RESTClient().Patch(types.MergePatchType).AbsPath(resourcePath + path).Body(body).Do(ctx).Error()
}

// readyPods fails unless exactly count pods match selector, and all of them are ready.
func (l *lab) readyPods(ctx context.Context, selector string, count int) ([]core.Pod, error) {
	pods, err := l.host.CoreV1().Pods("").List(ctx, meta.ListOptions{LabelSelector: selector})
	if err != nil {
		return nil, err
	}
	isReady := func(c core.PodCondition) bool { return c.Type == core.PodReady && c.Status == core.ConditionTrue }
	for _, pod := range pods.Items {
		if pod.DeletionTimestamp != nil || !slices.ContainsFunc(pod.Status.Conditions, isReady) {
			return nil, fmt.Errorf("pod %s is not ready", pod.Name)
		}
	}
	if len(pods.Items) != count {
		return nil, fmt.Errorf("%d pods match %s, want %d", len(pods.Items), selector, count)
	}
	return pods.Items, nil
}

// clientTLS returns the credentials in the cluster's Secret for clients.
func (l *lab) clientTLS(ctx context.Context, cluster, serverName string) (*tls.Config, error) {
	secret, err := l.host.CoreV1().Secrets(namespace).Get(ctx, cluster+"-client-tls", meta.GetOptions{})
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(secret.Data["ca.crt"])
	certificate, err := tls.X509KeyPair(secret.Data["tls.crt"], secret.Data["tls.key"])
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{certificate}, ServerName: serverName}, err
}

// dialMember returns a client that uses only the member in pod.
func (l *lab) dialMember(ctx context.Context, pod core.Pod) (*clientv3.Client, error) {
	cluster := pod.Labels["app.kubernetes.io/instance"]
	name := cluster + "-client.demo.svc"
	config, err := l.clientTLS(ctx, cluster, name)
	if err != nil {
		return nil, err
	}
	// clientv3 verifies the certificate against the endpoint's host.
	dialer := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", pod.Status.PodIP+":2379")
	})
	return clientv3.New(clientv3.Config{Endpoints: []string{"https://" + name + ":2379"}, DialOptions: []grpc.DialOption{dialer}, TLS: config, Logger: zap.NewNop()})
}

func (l *lab) cordonNode(ctx context.Context, name string, isCordoned bool) error {
	patch := fmt.Appendf(nil, `{"spec":{"unschedulable":%t}}`, isCordoned)
	_, err := l.host.CoreV1().Nodes().Patch(ctx, name, types.MergePatchType, patch, meta.PatchOptions{})
	return err
}
