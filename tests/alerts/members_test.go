package rules

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Longest wait for anything that a member is to do; a loaded machine takes seconds, a hang takes for ever.
const patience = time.Minute

// member is a process with a place of its own on the loopback and on disk.
type member struct {
	name, dir, url, peer string
	flags                []string
	process              *exec.Cmd
}

// cluster runs the built program, or the one that QUORATE_BIN names, as its members. They end with the test.
type cluster struct {
	t       *testing.T
	members []*member
	flags   []string
	env     []string
	client  http.Client
}

func program(t *testing.T) string {
	path := os.Getenv("QUORATE_BIN")
	if path == "" {
		path = "../../target/debug/quorate"
	}
	path, err := filepath.Abs(path)
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		t.Fatalf("%v: build the server (cargo build), or name it in QUORATE_BIN", err)
	}
	return path
}

// disk builds the library that decides how long a sync takes.
func disk(t *testing.T, dir string) string {
	library := filepath.Join(dir, "disk.so")
	if out, err := exec.Command("cc", "-std=gnu2x", "-shared", "-fPIC", "-O1", "-Wall", "-Werror", "-o", library, "testdata/disk.c").CombinedOutput(); err != nil {
		t.Fatalf("cc testdata/disk.c: %v: %s", err, out)
	}
	return library
}

// port takes one that no other test has, by the locks that the Rust tests take too (tests/harness): below those of outgoing connections.
func port(t *testing.T) int {
	dir := filepath.Join(os.TempDir(), "quorate-test-ports")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for n := range 8000 {
		number := 12000 + (os.Getpid()*16+n)%8000
		lock, err := os.OpenFile(filepath.Join(dir, fmt.Sprint(number)), os.O_CREATE|os.O_RDWR, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		if syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
			if listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", number)); err == nil {
				listener.Close()
				t.Cleanup(func() { lock.Close() })
				return number
			}
		}
		lock.Close()
	}
	t.Fatal("every port is taken")
	return 0
}

// found starts COUNT members as a cluster that serves. ENV is added to their environment.
func found(t *testing.T, count int, env []string, flags ...string) *cluster {
	dir, list := t.TempDir(), []string{}
	c := &cluster{t: t, flags: flags, env: append(env, "LD_PRELOAD="+disk(t, dir))}
	c.client.Transport = &http.Transport{MaxIdleConnsPerHost: 256}
	c.client.Timeout = patience
	for range count {
		m := c.place(dir)
		list = append(list, m.name+"="+m.peer)
	}
	c.flags = append(c.flags, "--initial-cluster", strings.Join(list, ","))
	t.Cleanup(func() {
		for _, m := range c.members {
			c.stop(m)
		}
	})
	for _, m := range c.members {
		c.start(m)
	}
	for _, m := range c.members {
		c.until(m.name+" serves", func() bool { return c.put(m, "founded", "") == nil })
	}
	return c
}

// place makes room for one more member.
func (c *cluster) place(dir string) *member {
	url := func() string { return fmt.Sprintf("http://127.0.0.1:%d", port(c.t)) }
	m := &member{name: fmt.Sprintf("kv-%d", len(c.members)), url: url(), peer: url()}
	m.dir = filepath.Join(dir, m.name)
	c.members = append(c.members, m)
	return m
}

func (c *cluster) start(m *member) {
	log, err := os.Create(m.dir + ".log")
	if err != nil {
		c.t.Fatal(err)
	}
	defer log.Close()
	launcher := os.Getenv("MEMBER_BIN")
	if launcher == "" {
		c.t.Fatal("MEMBER_BIN is not set; run these tests with check.sh")
	}
	run := []string{"run", "--server", program(c.t), "--name", m.name, "--data-dir", m.dir, "--client-url", m.url, "--peer-url", m.peer}
	m.process = exec.Command(launcher, slices.Concat(run, []string{"--", "--metrics", "extensive"}, c.flags, m.flags)...)
	m.process.Env = append(os.Environ(), c.env...)
	m.process.Stderr = log
	// Should this test itself be ended.
	m.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := m.process.Start(); err != nil {
		c.t.Fatal(err)
	}
}

// stop ends a member as a crash would.
func (c *cluster) stop(m *member) {
	if m.process != nil {
		m.process.Process.Kill()
		m.process.Wait()
		m.process = nil
	}
}

// until looks again and again; a test whose condition never comes ends with the members' last words.
func (c *cluster) until(what string, look func() bool) {
	c.t.Helper()
	for begun := time.Now(); !look(); time.Sleep(10 * time.Millisecond) {
		if time.Since(begun) > patience {
			for _, m := range c.members {
				log, _ := os.ReadFile(m.dir + ".log")
				c.t.Logf("%s: %s", m.name, log[max(0, len(log)-2000):])
			}
			c.t.Fatalf("never came: %s", what)
		}
	}
}

// call asks a member through its JSON gateway; TIMEOUT, such as 50m for milliseconds, is how long the member may take.
func (c *cluster) call(m *member, path string, body any, timeout string) (map[string]any, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequest("POST", m.url+"/v3/"+path, bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	if timeout != "" {
		request.Header.Set("Grpc-Timeout", timeout)
	}
	response, err := c.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(string(text))
	}
	answer := map[string]any{}
	if err == nil {
		err = json.Unmarshal(text, &answer)
	}
	return answer, err
}

func (c *cluster) put(m *member, key, value string) error {
	_, err := c.call(m, "kv/put", map[string][]byte{"key": []byte(key), "value": []byte(value)}, "")
	return err
}

// leader is the member that leads; there must be one soon.
func (c *cluster) leader() (leader *member) {
	c.until("a leader", func() bool {
		for _, m := range c.members {
			if m.process == nil {
				continue
			}
			status, err := c.call(m, "maintenance/status", struct{}{}, "")
			if err == nil && status["leader"] != nil && status["leader"] == status["header"].(map[string]any)["member_id"] {
				leader = m
				return true
			}
		}
		return false
	})
	return leader
}

// busy has WORKERS clients repeat WORK until the returned function is called, or the test ends.
func busy(t *testing.T, workers int, work func(worker, turn int)) (rest func()) {
	stop, all := make(chan struct{}), sync.WaitGroup{}
	for worker := range workers {
		all.Go(func() {
			for turn := 0; ; turn++ {
				select {
				case <-stop:
					return
				default:
					work(worker, turn)
				}
			}
		})
	}
	rest = sync.OnceFunc(func() { close(stop); all.Wait() })
	t.Cleanup(rest)
	return rest
}
