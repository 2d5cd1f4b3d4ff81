package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func createFile(t *testing.T, name string) *os.File {
	file, err := os.Create(filepath.Join(t.TempDir(), name))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return file
}

func TestBucketMayGrowOnlyDuringARestore(t *testing.T) {
	now := time.Now()
	ago := func(minutes time.Duration) time.Time { return now.Add(-minutes * time.Minute) }
	for name, test := range map[string]struct {
		restore          *window
		limit            float64
		countsInTheTrend bool
	}{
		"no restore":     {nil, 800, true},
		"running":        {&window{From: ago(2)}, 1000, false},
		"just finished":  {&window{ago(3), ago(1)}, 1000, false},
		"pruning is due": {&window{ago(6), ago(4)}, 800, true},
	} {
		m := &monitor{lab: &lab{}, found: &faults{counts: map[string]int{}}, samples: createFile(t, "samples"), peaks: map[string]map[int]float64{}}
		m.lastRestore.Store(test.restore)
		m.recordBucket("s3", test.limit, now)
		m.recordBucket("s3", test.limit+1, now)
		if failures := m.found.counts[bucketSize]; failures != 1 {
			t.Errorf("%s: %d samples failed, want only the one above the limit", name, failures)
		}
		if peak := m.peaks[bucketSize][0]; (peak > 0) != test.countsInTheTrend {
			t.Errorf("%s: the peak of the trend is %.0f", name, peak)
		}
	}
}

func TestDeletedOrWritableDataFileCountsAsAnOtherDescriptor(t *testing.T) {
	self, table := process("/proc/self"), createFile(t, "1.sst")
	for _, writer := range []*os.File{table, createFile(t, "2.blob")} {
		reader, err := os.Open(writer.Name())
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
	}
	dataFiles, before := self.descriptors()
	if err := os.Remove(table.Name()); err != nil {
		t.Fatal(err)
	}
	if remaining, after := self.descriptors(); dataFiles != 2 || remaining != 1 || after != before+1 {
		t.Errorf("data files: %v, then %v; others: %v, then %v", dataFiles, remaining, before, after)
	}
}
