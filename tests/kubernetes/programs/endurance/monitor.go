package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	dataPath       = "/var/lib/quorate"
	bucketSize     = "bucket % of quota"
	sampleInterval = 2 * time.Second
	// The bytes that a member may write to its disk per byte put, including received snapshots.
	maxWriteAmplification = 8
	// The time within which the operator must prune the backups that a restore kept.
	pruningDelay = 3 * time.Minute
	// A trend needs this many cycles through all levels.
	minTrendCycles = 4

	compactRevisionMetric = "etcd_debugging_mvcc_compact_revision "
)

// The highest allowed value of each measurement. The bucket holds two kept backups, up to two more
// for verification, a new one in parts and assembled, and the incremental files.
// RocksDB can keep at least 512 data files open.
var limits = map[string]float64{
	"member disk %": 97, "member memory MiB": 512, "member descriptors": 350, "member data files": 512,
	"operator memory MiB": 128, "operator descriptors": 200,
	"agent memory MiB": 512, "agent descriptors": 200,
	bucketSize: 800,
}

// monitor samples resources, the scheduler's Lease and the backups throughout the run.
type monitor struct {
	*lab
	workload *workload
	found    *faults
	samples  *os.File
	began    time.Time
	cycle    atomic.Int64
	stop     func()
	// The highest value of each measurement, by cycle.
	peaks map[string]map[int]float64
	// The last counter of each member container's volume, and the growth of all of them.
	deviceWrites map[string]float64
	writtenBytes float64

	restarts             map[string]int32
	compactions          map[float64]bool
	verified             map[string]bool
	coveredAt, renewedAt time.Time
	// When a verification last succeeded, or when the first one after that began.
	verificationAt time.Time
	isVerifying    bool
	// The last sample before the end of the upgrade. Earlier backups are not checked.
	olderUntil time.Time
}

func startMonitor(ctx context.Context, l *lab, w *workload, found *faults, path string, isOlder bool) (*monitor, error) {
	samples, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	fmt.Fprintln(samples, "seconds,pod,measurement,value")
	now := time.Now()
	m := &monitor{lab: l, workload: w, found: found, samples: samples, began: now, verificationAt: now, coveredAt: now, renewedAt: now,
		peaks: map[string]map[int]float64{}, deviceWrites: map[string]float64{}, restarts: map[string]int32{},
		compactions: map[float64]bool{}, verified: map[string]bool{}}
	if isOlder {
		m.cycle.Store(olderCycle)
	}
	running, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	m.stop = func() { cancel(); <-done }
	go func() {
		defer close(done)
		for sleep(running, sampleInterval) {
			found.add("sample", within(ctx, 30*time.Second, m.samplePods))
			found.add("sample", within(ctx, 30*time.Second, m.sampleBackups))
			m.sampleLease(ctx)
		}
	}()
	return m, nil
}

func (m *monitor) record(pod, measurement string, value float64) {
	fmt.Fprintf(m.samples, "%.0f,%s,%s,%.1f\n", time.Since(m.began).Seconds(), pod, measurement, value)
	if m.peaks[measurement] == nil {
		m.peaks[measurement] = map[int]float64{}
	}
	peaks, cycle := m.peaks[measurement], int(m.cycle.Load())
	peaks[cycle] = max(peaks[cycle], value)
	if limit, ok := limits[measurement]; ok && value > limit && cycle != olderCycle {
		m.found.add(measurement, fmt.Errorf("%s has %.0f, the limit is %.0f", pod, value, limit))
	}
}

func (m *monitor) samplePods(ctx context.Context) error {
	pods, err := m.host.CoreV1().Pods("").List(ctx, meta.ListOptions{})
	if err != nil {
		return err
	}
	processes := containerProcesses()
	m.record("", "slowest write ms", float64(time.Duration(m.workload.slowest.Swap(0)).Milliseconds()))
	for _, pod := range pods.Items {
		for _, container := range pod.Status.ContainerStatuses {
			role := roleOf(pod)
			if last := container.LastTerminationState.Terminated; last != nil && container.RestartCount > m.restarts[string(pod.UID)] {
				m.restarts[string(pod.UID)] = container.RestartCount
				if !m.isExpectedExit(pod, last) {
					m.found.add("restart", fmt.Errorf("%s exited with %d (%s): %s", pod.Name, last.ExitCode, last.Reason, last.Message))
				}
			}
			if process, ok := processes[container.ContainerID]; ok {
				m.sampleProcess(pod, role, container.ContainerID, process)
			}
		}
	}
	return nil
}

// isExpectedExit is true for a member that was removed or killed, or that misses a volume that the test deleted.
func (m *monitor) isExpectedExit(pod core.Pod, exit *core.ContainerStateTerminated) bool {
	missesVolume := m.lostVolume.Load() == pod.Name && exit.ExitCode == 4 && strings.Contains(exit.Message, "its data is missing")
	return roleOf(pod) == "member" && (exit.ExitCode == 6 || missesVolume || m.killedContainer.Load() == exit.ContainerID)
}

func roleOf(pod core.Pod) string {
	switch {
	case pod.Labels["app.kubernetes.io/instance"] == "past":
		return "restored"
	case pod.Labels["apps.kubernetes.io/pod-index"] != "":
		return "member"
	case pod.Labels["app.kubernetes.io/name"] == "quorate-operator":
		return "operator"
	case pod.Labels["app.kubernetes.io/component"] == "deltas":
		return "agent"
	}
	return pod.Labels["app"]
}

func (m *monitor) sampleProcess(pod core.Pod, role, container string, p process) {
	switch role {
	case "s3":
		m.recordBucket(pod.Name, 100*p.directoryBytes("/data/objects")/float64(m.quota), time.Now())
	case "member":
		// The fault can begin or end during the measurement.
		wasFilled := m.filledVolume.Load() == pod.Name
		if used := p.usedPercent(dataPath); !wasFilled && m.filledVolume.Load() != pod.Name {
			m.record(pod.Name, "member disk %", used)
		}
		if total := p.deviceWrites(dataPath); total > 0 {
			m.writtenBytes += total - cmp.Or(m.deviceWrites[container], total)
			m.deviceWrites[container] = total
		}
		m.sampleMetrics(pod)
		fallthrough
	case "operator", "agent":
		m.record(pod.Name, role+" memory MiB", p.anonymousMiB())
		dataFiles, others := p.descriptors()
		m.record(pod.Name, role+" descriptors", others)
		if role == "member" {
			m.record(pod.Name, "member data files", dataFiles)
		}
	}
}

func isPruningDue(restore window, now time.Time) bool {
	return !restore.Until.IsZero() && now.Sub(restore.Until) > pruningDelay
}

// recordBucket keeps the samples of a restore out of the trend. A restore suspends pruning, so
// the bucket may grow by the size of the quota per minute.
func (m *monitor) recordBucket(pod string, percent float64, now time.Time) {
	restore := m.lastRestore.Load()
	if restore == nil || isPruningDue(*restore, now) {
		m.record(pod, bucketSize, percent)
		return
	}
	m.record(pod, "bucket % in a restore", percent)
	if limit := limits[bucketSize] + 100*cmp.Or(restore.Until, now).Sub(restore.From).Minutes(); percent > limit {
		m.found.add(bucketSize, fmt.Errorf("%s has %.0f in a restore, the limit is %.0f", pod, percent, limit))
	}
}

// readPage gets path from the pod's metrics port. It returns 0 and nil for a member that is starting or stopping.
func readPage(pod core.Pod, path string) (status int, page []byte) {
	if pod.Status.PodIP == "" {
		return 0, nil
	}
	response, err := (&http.Client{Timeout: time.Second}).Get(metricsPortURL(pod, path))
	if err != nil {
		return 0, nil
	}
	defer response.Body.Close()
	page, _ = io.ReadAll(response.Body)
	return response.StatusCode, page
}

func readMetrics(pod core.Pod) []byte {
	_, page := readPage(pod, "/metrics")
	return page
}

func (m *monitor) sampleMetrics(pod core.Pod) {
	wasFilled := m.filledVolume.Load() == pod.Name
	page := readMetrics(pod)
	if page == nil {
		return
	}
	m.record(pod.Name, "usage % of quota", 100*numberAfter(page, "quorate_quota_usage_bytes ")/float64(m.quota))
	if revision := numberAfter(page, compactRevisionMetric); revision > 0 {
		m.compactions[revision] = true
	}
	if numberAfter(page, "quorate_reclaim_failing ") > 0 && !wasFilled && m.filledVolume.Load() != pod.Name {
		m.found.add("reclaim", fmt.Errorf("%s cannot free its disk space", pod.Name))
	}
}

// sampleLease checks that kube-scheduler renews its Lease. It exits if it loses the Lease.
func (m *monitor) sampleLease(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	lease, err := m.guest.CoordinationV1().Leases(meta.NamespaceSystem).Get(ctx, "kube-scheduler", meta.GetOptions{})
	if err == nil && lease.Spec.RenewTime != nil {
		m.renewedAt = lease.Spec.RenewTime.Time
		m.record("", "Lease age s", time.Since(m.renewedAt).Seconds())
	}
	m.checkAge("Lease renewal", m.renewedAt, 30*time.Second)
}

func (m *monitor) checkAge(kind string, last time.Time, limit time.Duration) {
	if time.Since(last) > limit {
		m.found.add(kind, fmt.Errorf("none since %s", last.Format(time.TimeOnly)))
	}
}

// maxBackupAge limits a verification, and separately the wait for the next one.
func (m *monitor) maxBackupAge() time.Duration {
	return m.perVolumeGiB(5 * time.Minute)
}

func (m *monitor) sampleBackups(ctx context.Context) error {
	if m.cycle.Load() == olderCycle {
		m.olderUntil = time.Now()
		m.verificationAt, m.coveredAt = m.olderUntil, m.olderUntil
		return nil
	}
	var backups struct{ Items []resource }
	var schedule resource
	if err := errors.Join(m.get(ctx, "quoratebackups", &backups), m.get(ctx, schedulePath, &schedule)); err != nil {
		return err
	}
	for _, backup := range backups.Items {
		name, failed, verified := backup.Metadata.Name, backup.condition("Failed"), backup.condition("Verified")
		switch {
		case backup.Metadata.CreationTimestamp.Time.Before(m.olderUntil):
		case failed.Status == meta.ConditionTrue:
			m.found.add("backup", fmt.Errorf("%s: %s", name, failed.Message))
		case m.verified[name]:
		case verified.Status == meta.ConditionTrue:
			m.verified[name], m.isVerifying, m.verificationAt = true, false, time.Now()
		case verified.Status == meta.ConditionFalse:
			m.found.add("verified backup", fmt.Errorf("%s: %s", name, verified.Message))
		case backup.Spec.Verify == true && backup.condition("Complete").Status == meta.ConditionTrue && !m.isVerifying:
			m.isVerifying, m.verificationAt = true, time.Now()
		}
	}
	if covered := schedule.Status.Incremental.CoveredUntil.Time; covered.After(m.coveredAt) {
		m.coveredAt = covered
	}
	m.checkAge("verified backup", m.verificationAt, m.maxBackupAge())
	m.checkAge("incremental backup", m.coveredAt, 3*time.Minute)
	return nil
}

// checkTrend fails if each cycle of the second half peaks above the first half, and the last one clearly.
func checkTrend(peaks []float64) error {
	early, late := slices.Max(peaks[:len(peaks)/2]), slices.Min(peaks[len(peaks)/2:])
	if last := peaks[len(peaks)-1]; late > early && last > 1.2*early+8 {
		return fmt.Errorf("the peaks of the cycles do not level off: %.0f", peaks)
	}
	return nil
}

// finish stops sampling, prints the totals, and checks them. cycles counts the complete cycles.
func (m *monitor) finish(ctx context.Context, cycles int) {
	m.stop()
	// The first backup is of a nearly empty store.
	m.found.add("verified backup", within(ctx, 2*m.maxBackupAge(), func(ctx context.Context) error {
		if err := m.sampleBackups(ctx); err != nil || len(m.verified) >= 2 {
			return err
		}
		return fmt.Errorf("only %d backups were verified", len(m.verified))
	}))
	for measurement := range limits {
		if m.peaks[measurement][0] == 0 {
			m.found.add(measurement, errors.New("it was not measured"))
		}
	}
	for _, measurement := range slices.Sorted(maps.Keys(m.peaks)) {
		peaks := make([]float64, m.cycle.Load()+1)
		for cycle := range peaks {
			peaks[cycle] = m.peaks[measurement][cycle]
		}
		log.Printf("peak by cycle: %-22s %.0f", measurement, peaks)
		if _, ok := limits[measurement]; ok && cycles >= minTrendCycles {
			m.found.add(measurement, checkTrend(peaks[:cycles]))
		}
	}
	if cycles < minTrendCycles {
		log.Printf("trends were not checked: they need %d cycles", minTrendCycles)
	}
	w := m.workload
	amplification := m.writtenBytes / float64(3*w.putBytes.Load())
	if amplification < 1 || amplification > maxWriteAmplification {
		m.found.add("disk writes", fmt.Errorf("%.1f bytes per byte put, want 1 to %d", amplification, maxWriteAmplification))
	}
	log.Printf("%v: %d writes, %d MiB, %d retried, %d rejected while full; %.1f bytes written per byte put; %d compactions seen; %d backups verified",
		time.Since(m.began).Round(time.Second), w.writes.Load(), w.putBytes.Load()>>20, w.retries.Load(), w.rejections.Load(), amplification, len(m.compactions), len(m.verified))
	m.found.add("sample", m.samples.Close())
}
