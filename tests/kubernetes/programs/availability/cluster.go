// Starts and stops members. Each member has its own network namespace and tmpfs.

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	workDir  = "/run/availability" // on the trial's private tmpfs
	caFile   = workDir + "/ca.crt"
	certFile = workDir + "/test.crt"
	keyFile  = workDir + "/test.key"

	clientPort = 2379
	peerPort   = 2380
)

type cluster struct {
	config
	members        []*member
	interceptsDisk bool
}

type member struct {
	cluster            *cluster
	number             int // from 1; also the last byte of address
	name, address, dir string
	admin              *clientv3.Client
	log                *os.File
	process            *os.Process
	exited             chan struct{}
	diskDelay          atomic.Pointer[diskDelay]
}

func startCluster(settings config, interceptsDisk bool) *cluster {
	c := &cluster{config: settings, interceptsDisk: interceptsDisk}
	shell("mount -t tmpfs none /run; mkdir %s", workDir)
	createBridge()
	hosts := "127.0.0.1"
	for n := 1; n <= c.Members; n++ {
		name := fmt.Sprint("m", n)
		m := &member{cluster: c, number: n, name: name, address: fmt.Sprint(subnet, n), dir: workDir + "/" + name, log: c.createLog(name)}
		m.createDisk()
		m.createNetwork()
		c.members = append(c.members, m)
		hosts += "," + m.address
	}
	shell(`"$MEMBER_BIN" certificates %s test=%s`, workDir, hosts)
	for _, m := range c.members {
		m.start("new")
	}
	for _, m := range c.members {
		m.awaitReady()
		m.admin = connect([]*member{m})
	}
	return c
}

func (c *cluster) createLog(name string) *os.File {
	must(os.MkdirAll(c.Logs, 0o755))
	file, err := os.Create(filepath.Join(c.Logs, name+".log"))
	must(err)
	return file
}

// moveLeader returns once the member to is the leader.
func (c *cluster) moveLeader(to *member) {
	id := to.status().Header.MemberId
	retry("move the leader to "+to.name, func(ctx context.Context) error {
		for _, m := range c.members {
			if status := m.status(); status.Leader == status.Header.MemberId {
				if m == to {
					return nil
				}
				return errorOf(m.admin.MoveLeader(ctx, id))
			}
		}
		return errors.New("no leader")
	})
}

func (m *member) url(port int) string {
	scheme := "http"
	if m.cluster.TLS {
		scheme = "https"
	}
	return fmt.Sprintf("%s://%s:%d", scheme, m.address, port)
}

func (m *member) metricsURL() string { return "http://" + m.address + ":2381" }

func clientURLs(members []*member) (urls []string) {
	for _, m := range members {
		urls = append(urls, m.url(clientPort))
	}
	return urls
}

// peers returns the other members, starting with the next one.
func (m *member) peers() []*member {
	return slices.Concat(m.cluster.members[m.number:], m.cluster.members[:m.number-1])
}

func (m *member) command(clusterState string) *exec.Cmd {
	c := m.cluster
	server, flags := c.Server, strings.Fields(c.Flags)
	if c.Older != "" && slices.Contains(strings.Split(c.OlderMembers, ","), strconv.Itoa(m.number)) {
		server, flags = c.Older, nil
	}
	if c.TLS {
		for _, prefix := range []string{"--", "--peer-"} {
			flags = append(flags, prefix+"client-cert-auth", prefix+"trusted-ca-file="+caFile, prefix+"cert-file="+certFile, prefix+"key-file="+keyFile)
		}
	}
	var initial []string
	for _, p := range c.members {
		initial = append(initial, p.name+"="+p.url(peerPort))
	}
	return exec.Command("nsenter", append([]string{
		"--net=/run/netns/" + m.name, os.Getenv("MEMBER_BIN"), "run", "--server", server, "--name", m.name, "--data-dir", m.dir + "/data",
		"--client-url", m.url(clientPort), "--peer-url", m.url(peerPort), "--initial-cluster", strings.Join(initial, ","),
		"--", "--initial-cluster-state", clusterState, "--listen-metrics-urls", m.metricsURL(),
	}, flags...)...)
}

func (m *member) start(clusterState string) {
	cmd, started, exited := m.command(clusterState), make(chan error), make(chan struct{})
	cmd.Stderr = m.log
	go func() {
		// The child inherits this thread's seccomp filter. The thread ends with the goroutine.
		runtime.LockOSThread()
		if m.cluster.interceptsDisk {
			m.interceptDiskCalls()
		}
		started <- cmd.Start()
		cmd.Wait()
		close(exited)
	}()
	must(<-started)
	m.process, m.exited = cmd.Process, exited
}

func (m *member) stop(signal syscall.Signal) {
	m.process.Signal(signal)
	<-m.exited
}

func (m *member) hasExited() bool {
	select {
	case <-m.exited:
		return true
	default:
		return false
	}
}

func (m *member) status() (status *clientv3.StatusResponse) {
	retry("get the status of "+m.name, func(ctx context.Context) (err error) {
		status, err = m.admin.Status(ctx, m.url(clientPort))
		return err
	})
	return status
}

// readyz returns the HTTP status of /readyz, or 0 if there is no response.
func (m *member) readyz() int {
	response, err := (&http.Client{Timeout: requestTimeout}).Get(m.metricsURL() + "/readyz")
	if err != nil {
		return 0
	}
	response.Body.Close()
	return response.StatusCode
}

func (m *member) awaitReady() {
	if !eventually(func() bool { return m.hasExited() || m.readyz() == http.StatusOK }) || m.hasExited() {
		must(fmt.Errorf("%s exited or did not become ready; see %s", m.name, m.log.Name()))
	}
}
