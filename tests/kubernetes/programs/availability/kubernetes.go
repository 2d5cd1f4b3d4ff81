// A real kube-apiserver on all members, and three kube-schedulers that each hold their own Lease.

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"
)

const (
	apiURL     = "https://127.0.0.1:6443"
	configMaps = "/api/v1/namespaces/default/configmaps"
	kubeconfig = `{apiVersion: v1, kind: Config, current-context: test,
  contexts: [{name: test, context: {cluster: test, user: test}}],
  clusters: [{name: test, cluster: {server: "` + apiURL + `", certificate-authority: ` + caFile + `}}],
  users: [{name: test, user: {client-certificate: ` + certFile + `, client-key: ` + keyFile + `}}]}`
)

type kubernetesSummary struct{ FailedCreates, SchedulersLost int }

type kubernetes struct {
	api                           http.Client
	failedCreates, schedulersLost atomic.Int64
}

// startKubernetes starts the programs, and then creates ten objects a second. Each create is sent
// once with its own generateName, so two objects with the same generateName are duplicates.
func startKubernetes(t *trial) *kubernetes {
	k := &kubernetes{api: http.Client{Timeout: 40 * time.Second, Transport: &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: clientTLS()}}}
	must(os.WriteFile(workDir+"/kubeconfig", []byte("---\n"+kubeconfig), 0o600))
	start := func(name, readyPath string, args ...string) *exec.Cmd {
		cmd := exec.Command(t.Kube+"/kube", args...)
		cmd.Stderr = t.createLog(name)
		must(cmd.Start())
		retry("start "+name, func(context.Context) error { return errorOf(k.call("GET", readyPath, "")) })
		return cmd
	}
	args := []string{
		"kube-apiserver", "--etcd-servers=" + strings.Join(clientURLs(t.members), ","), "--etcd-compaction-interval=0",
		"--advertise-address=" + clientAddress, "--tls-cert-file=" + certFile, "--tls-private-key-file=" + keyFile, "--client-ca-file=" + caFile,
		"--service-account-issuer=test", "--service-account-key-file=" + certFile, "--service-account-signing-key-file=" + keyFile,
	}
	if t.TLS {
		args = append(args, "--etcd-cafile="+caFile, "--etcd-certfile="+certFile, "--etcd-keyfile="+keyFile)
	}
	start("apiserver", "/readyz", args...)
	for i := range 3 {
		name := fmt.Sprint("scheduler", i+1)
		scheduler := start(name, "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/"+name,
			"kube-scheduler", "--kubeconfig="+workDir+"/kubeconfig", "--secure-port=0", "--leader-elect-resource-name="+name)
		go func() {
			scheduler.Wait()
			k.schedulersLost.Add(1)
		}()
	}
	t.every(100*time.Millisecond, func(n int) {
		if _, err := k.call("POST", configMaps, fmt.Sprintf(`{"metadata":{"generateName":"n%d-"}}`, n)); err != nil {
			k.failedCreates.Add(1)
		}
	})
	return k
}

func (k *kubernetes) call(method, path, body string) ([]byte, error) {
	request, err := http.NewRequest(method, apiURL+path, strings.NewReader(body))
	must(err)
	request.Header.Set("Content-Type", "application/json")
	response, err := k.api.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		return nil, fmt.Errorf("%s returned %s", path, response.Status)
	}
	return io.ReadAll(response.Body)
}

// evaluate adds the measurements and any duplicate objects to r.
func (k *kubernetes) evaluate(r *result) {
	r.Kubernetes = kubernetesSummary{int(k.failedCreates.Load()), int(k.schedulersLost.Load())}
	var list struct {
		Items []struct{ Metadata struct{ GenerateName string } }
	}
	retry("list the ConfigMaps", func(context.Context) error {
		body, err := k.call("GET", configMaps, "")
		if err != nil {
			return err
		}
		return json.Unmarshal(body, &list)
	})
	seen := map[string]bool{}
	for _, item := range list.Items {
		name := item.Metadata.GenerateName
		if seen[name] {
			r.Violations = append(r.Violations, "duplicate object: "+name)
		}
		seen[name] = true
	}
}
