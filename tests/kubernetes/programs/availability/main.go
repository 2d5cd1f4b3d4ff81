// Availability injects faults into a cluster and reports what its clients see, as a Markdown table.
// Start it through tests/availability/run.sh.
//
// A trial is one scenario on one server. Each trial is a child process with its own network, mount
// and PID namespaces, so its members, mounts and packet filters end with it.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const trialCommand = "internal-trial"

// A config describes one trial.
type config struct {
	Scenario, Logs      string
	Server, Flags       string
	Older, OlderMembers string
	Kube                string
	Members             int
	TLS                 bool
	Fault, Settle       time.Duration
}

func main() {
	log.SetFlags(0)
	if len(os.Args) == 2 && os.Args[1] == trialCommand && os.Getpid() == 1 {
		var c config
		must(json.NewDecoder(os.Stdin).Decode(&c))
		must(json.NewEncoder(os.Stdout).Encode(runTrial(c)))
		return
	}
	var c config
	flag.StringVar(&c.Server, "server", "target/debug/quorate", "Quorate binary")
	flag.StringVar(&c.Flags, "flags", "", "extra flags for -server, separated by spaces")
	flag.StringVar(&c.Older, "older", "", "older Quorate binary, for a mixed cluster")
	flag.StringVar(&c.OlderMembers, "older-members", "2,3", "members that run -older; 1 is the leader and 2 is the faulty follower")
	flag.StringVar(&c.Kube, "kube", "", "directory printed by build.sh; adds a kube-apiserver and three kube-schedulers")
	flag.StringVar(&c.Logs, "logs", "target/availability", "directory for the logs")
	flag.IntVar(&c.Members, "members", 3, "cluster size, 3 or 5")
	flag.BoolVar(&c.TLS, "tls", false, "use mutual TLS for clients and peers")
	flag.DurationVar(&c.Fault, "fault", 20*time.Second, "length of a fault, unless the scenario has a fixed length")
	flag.DurationVar(&c.Settle, "settle", 6*time.Second, "length of the load before and after the fault")
	etcd := flag.String("etcd", "", "etcd binary to compare with Quorate")
	checksTargets := flag.Bool("targets", false, "also fail on a missed target; needs idle cores")
	lists := flag.Bool("list", false, "print the selected scenarios and their groups, and exit")
	flag.Parse()
	must(c.validate())
	selected, err := selectScenarios(flag.Args())
	must(err)
	if *lists {
		for _, s := range selected {
			fmt.Printf("%-22s %s\n", s.name, s.target.group)
		}
		return
	}

	printHeader(c)
	var failed []string
	for _, s := range selected {
		if !runScenario(s, c, *etcd, *checksTargets) {
			failed = append(failed, s.name)
		}
	}
	if len(failed) > 0 {
		log.Fatalf("\nfailed: %s; the logs are in %s", strings.Join(failed, " "), c.Logs)
	}
}

func (c config) validate() error {
	if c.Members != 3 && c.Members != 5 {
		return errors.New("-members must be 3 or 5")
	}
	if c.Fault <= 0 || c.Settle <= 0 {
		return errors.New("-fault and -settle must be positive")
	}
	for word := range strings.SplitSeq(c.OlderMembers, ",") {
		if n, _ := strconv.Atoi(word); n < 1 || n > c.Members {
			return fmt.Errorf("-older-members must list numbers from 1 to %d", c.Members)
		}
	}
	return nil
}

// selectScenarios returns the scenarios whose name or group matches a glob pattern. Without
// patterns, it returns all scenarios.
func selectScenarios(patterns []string) (selected []scenario, err error) {
	if len(patterns) == 0 {
		return scenarios, nil
	}
	for _, pattern := range patterns {
		matches := slices.DeleteFunc(slices.Clone(scenarios), func(s scenario) bool {
			isMatch, _ := path.Match(pattern, s.name)
			return !isMatch && pattern != s.target.group
		})
		if len(matches) == 0 {
			return nil, fmt.Errorf("no scenario matches %q; see -list, and put options first", pattern)
		}
		selected = append(selected, matches...)
	}
	return selected, nil
}

// runScenario prints one row per trial and reports whether Quorate passed.
func runScenario(s scenario, c config, etcd string, checksTargets bool) bool {
	c.Scenario = s.name
	if etcd != "" && s.target != protocol {
		reference := c
		reference.Server, reference.Flags, reference.Older = etcd, "", ""
		printRow(c, "etcd", spawnTrial(reference, "etcd"), nil)
	}
	var baseline result
	if checksTargets && s.target == neverWorse {
		off := c
		off.Flags += " --reject-when-unavailable=false"
		baseline = spawnTrial(off, "rejection-off")
		printRow(c, "Quorate, rejection off", baseline, nil)
	}
	r := spawnTrial(c, "quorate")
	var missed []string
	if checksTargets {
		missed = s.target.missedBy(r, baseline)
	}
	printRow(c, "Quorate", r, missed)
	return r.isSafe() && baseline.isSafe() && len(missed) == 0
}

// spawnTrial runs a trial in new namespaces, with its logs in the subdirectory label.
func spawnTrial(c config, label string) (r result) {
	c.Logs = filepath.Join(c.Logs, c.Scenario, label)
	input, err := json.Marshal(c)
	must(err)
	self, err := os.Executable()
	must(err)
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Minute+c.Fault+2*c.Settle)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child", self, trialCommand)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	output, err := cmd.Output()
	if err != nil {
		return result{Error: err.Error()}
	}
	must(json.Unmarshal(output, &r))
	return r
}
