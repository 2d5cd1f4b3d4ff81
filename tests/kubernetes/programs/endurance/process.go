package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// process is a directory under /proc. Its measurements are 0 once the process has exited.
type process string

// containerProcesses returns a process of each container, by the container's ID.
func containerProcesses() map[string]process {
	found := map[string]process{}
	paths, _ := filepath.Glob("/proc/[0-9]*/cgroup")
	for _, path := range paths {
		text, _ := os.ReadFile(path)
		for line := range strings.Lines(string(text)) {
			found["containerd://"+filepath.Base(strings.TrimSpace(line))] = process(filepath.Dir(path))
		}
	}
	return found
}

// numberAfter returns the number on the line of text that starts with name.
func numberAfter(text []byte, name string) (number float64) {
	_, rest, _ := strings.Cut(string(text), "\n"+name)
	fmt.Sscan(rest, &number)
	return number
}

func (p process) anonymousMiB() float64 {
	status, _ := os.ReadFile(string(p) + "/status")
	return numberAfter(status, "RssAnon:") / 1024
}

// deviceWrites returns the bytes ever written to the device under path in the process's container.
func (p process) deviceWrites(path string) float64 {
	var file unix.Stat_t
	var sectors float64
	if unix.Stat(string(p)+"/root"+path, &file) == nil {
		if text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(file.Dev), unix.Minor(file.Dev))); err == nil {
			fmt.Sscan(strings.Fields(string(text))[6], &sectors)
		}
	}
	return 512 * sectors
}

// descriptors counts RocksDB's data files, which grow with the store, and all other descriptors.
// A data file that is deleted or open for writing counts among the others.
func (p process) descriptors() (dataFiles, others float64) {
	entries, _ := os.ReadDir(string(p) + "/fd")
	for _, entry := range entries {
		target, _ := os.Readlink(string(p) + "/fd/" + entry.Name())
		if extension := filepath.Ext(target); extension == ".sst" || extension == ".blob" {
			if link, err := entry.Info(); err == nil && link.Mode()&unix.S_IWUSR == 0 {
				dataFiles++
			}
		}
	}
	return dataFiles, float64(len(entries)) - dataFiles
}

// usedPercent returns the usage of the file system at path in the process's container.
func (p process) usedPercent(path string) float64 {
	var disk unix.Statfs_t
	if unix.Statfs(string(p)+"/root"+path, &disk) != nil {
		return 0
	}
	return 100 - 100*float64(disk.Bavail)/float64(disk.Blocks)
}

// directoryBytes returns the size of the files under path in the process's container.
func (p process) directoryBytes(path string) (bytes float64) {
	filepath.Walk(string(p)+"/root"+path, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			bytes += float64(info.Size())
		}
		return nil
	})
	return bytes
}
