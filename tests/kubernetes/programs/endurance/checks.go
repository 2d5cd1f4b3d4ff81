package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
)

const (
	keyPrefix   = "/guest/configmaps/default/"
	readTimeout = 2 * time.Minute
)

func checkConditions(ctx context.Context, l *lab, level level) error {
	var cluster resource
	err := l.get(ctx, clusterPath, &cluster)
	want := map[string]string{"Ready": "True", "Available": "True", "QuorumHealthy": "True", "Degraded": "False", "UpToDate": "True", "CertificatesReady": "True"}
	if level.isFull() {
		want["Ready"] = "False StoreFull"
	}
	for kind, state := range want {
		if c := cluster.condition(kind); !strings.HasPrefix(fmt.Sprint(c.Status, " ", c.Reason), state) {
			err = errors.Join(err, fmt.Errorf("%s is %s %s (%s), want %s", kind, c.Status, c.Reason, c.Message, state))
		}
	}
	return err
}

// checkAlerts evaluates the chart's rules on the current metrics of the members and the operator.
func checkAlerts(ctx context.Context, l *lab, level level) error {
	members, membersErr := l.readyPods(ctx, memberSelector, 3)
	operators, err := l.readyPods(ctx, operatorSelector, 1)
	if err = errors.Join(membersErr, err); err != nil {
		return err
	}
	arguments := []string{l.rules}
	for _, pod := range append(members, operators...) {
		arguments = append(arguments, pod.Labels["app.kubernetes.io/instance"], pod.Name, metricsPortURL(pod, "/metrics"))
	}
	output, err := exec.CommandContext(ctx, l.evaluator, arguments...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}
	// The forecast rightly predicts a full store while it fills. History can take a store above 95%.
	optional, want := []string{"QuorateQuotaExhaustion"}, []string{}
	if level.isFull() {
		want = []string{"QuorateQuotaNear", "QuorateStoreFull"}
	} else if level.percent >= 80 {
		optional = append(optional, "QuorateQuotaNear")
	}
	active := slices.DeleteFunc(strings.Fields(string(output)), func(name string) bool { return slices.Contains(optional, name) })
	if slices.Sort(active); !slices.Equal(active, want) {
		return fmt.Errorf("%v are active, want %v", active, want)
	}
	return nil
}

func metricsPortURL(pod core.Pod, path string) string {
	ports := pod.Spec.Containers[0].Ports
	at := slices.IndexFunc(ports, func(port core.ContainerPort) bool { return port.Name == "metrics" })
	return fmt.Sprintf("http://%s:%d%s", pod.Status.PodIP, ports[at].ContainerPort, path)
}

// compare fails unless seen has each acknowledged object once, and no other. A seen object has
// either its checksum or its number of writes.
func compare(acknowledged map[string]object, seen []object) error {
	names := map[string]bool{}
	for _, got := range seen {
		want := acknowledged[got.name]
		if names[got.name] {
			return fmt.Errorf("%s appears twice", got.name)
		}
		if got.revision != want.revision || (got.checksum != want.checksum && got.writes != want.writes) {
			return fmt.Errorf("found %+v, but acknowledged %+v", got, want)
		}
		names[got.name] = true
	}
	for name := range acknowledged {
		if !names[name] {
			return fmt.Errorf("%s is missing", name)
		}
	}
	return nil
}

// checkObjects compares a fresh list, the informer and each member with the acknowledged objects.
// A failed read is repeated. Only the informer may be behind.
func checkObjects(ctx context.Context, l *lab, informer cache.SharedInformer, objects map[string]object, found *faults) {
	found.add("list", within(ctx, l.perVolumeGiB(readTimeout), func(ctx context.Context) error {
		var seen []object
		for options := (meta.ListOptions{Limit: 500}); ; {
			page, err := l.guest.CoreV1().ConfigMaps(meta.NamespaceDefault).List(ctx, options)
			if err != nil {
				return err
			}
			for _, configMap := range page.Items {
				seen = append(seen, object{name: configMap.Name, revision: configMap.ResourceVersion, checksum: checksum(&configMap)})
			}
			if options.Continue = page.Continue; page.Continue == "" {
				found.add("list", compare(objects, seen))
				return nil
			}
		}
	}))
	found.add("informer", within(ctx, l.perVolumeGiB(readTimeout), func(context.Context) error {
		var seen []object
		for _, item := range informer.GetStore().List() {
			configMap := item.(*core.ConfigMap)
			seen = append(seen, object{name: configMap.Name, revision: configMap.ResourceVersion, checksum: configMap.Data["checksum"]})
		}
		return compare(objects, seen)
	}))
	found.add("member", within(ctx, l.perVolumeGiB(readTimeout), func(ctx context.Context) error {
		pods, err := l.readyPods(ctx, memberSelector, 3)
		for _, pod := range pods {
			seen, err := storedObjects(ctx, l, pod)
			if err != nil {
				return err
			}
			found.add("member "+pod.Name, compare(objects, seen))
		}
		return err
	}))
}

// storedObjects reads the keys of one member. A key's version shows a write that was applied twice.
func storedObjects(ctx context.Context, l *lab, pod core.Pod) (seen []object, _ error) {
	client, err := l.dialMember(ctx, pod)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	keys, first := clientv3.OpGet(keyPrefix, clientv3.WithPrefix(), clientv3.WithKeysOnly()), clientv3.OpGet(keyPrefix, clientv3.WithFirstKey()...)
	response, err := client.Txn(ctx).Then(keys, first).Commit()
	if err != nil {
		return nil, err
	}
	for _, kv := range response.Responses[1].GetResponseRange().Kvs {
		if !bytes.HasPrefix(kv.Value, []byte("k8s:enc:")) {
			return nil, fmt.Errorf("%s is not encrypted", kv.Key)
		}
	}
	for _, kv := range response.Responses[0].GetResponseRange().Kvs {
		seen = append(seen, object{name: string(kv.Key[len(keyPrefix):]), revision: fmt.Sprint(kv.ModRevision), writes: kv.Version})
	}
	return seen, nil
}
