// The members' disks and their faults. Delays use seccomp_unotify(2), which affects etcd and
// Quorate equally. LD_PRELOAD would miss a Go program's system calls.

package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const diskSize = "2g"

func (m *member) createDisk() {
	shell("mkdir %s; mount -t tmpfs -o size=%s none %[1]s", m.dir, diskSize)
}

func (m *member) removeFreeSpace() {
	shell(`mount -o remount,size=$(df -k --output=used %s | tail -1 | tr -d ' ')k %[1]s ||
		cat /dev/zero >%[1]s/filler || true`, m.dir) // The remount fails if usage grew after df.
}

func (m *member) restoreFreeSpace() {
	shell("rm -f %s/filler; mount -o remount,size=%s %[1]s", m.dir, diskSize)
}

type diskDelay struct {
	onlyWALSyncs bool
	perCall      time.Duration
	jitter       time.Duration // a random part of it is added to perCall
	ended        chan struct{}
}

var (
	slowWAL     = diskDelay{onlyWALSyncs: true, perCall: 500 * time.Millisecond}
	stalledWAL  = diskDelay{onlyWALSyncs: true, perCall: time.Hour}
	stalledDisk = diskDelay{perCall: time.Hour}
)

// apply delays the disks of members, and returns a function that ends the delay.
func (d diskDelay) apply(members ...*member) func() {
	d.ended = make(chan struct{})
	for _, m := range members {
		m.diskDelay.Store(&d)
	}
	return func() { close(d.ended) }
}

// A diskCall is the kernel's struct seccomp_notif.
type diskCall struct {
	id                       uint64
	pid, flags, number, arch uint32
	instruction              uint64
	args                     [6]uint64
}

// interceptDiskCalls subjects the children of the calling thread to m.diskDelay. It covers syncs,
// positioned writes and allocations, but not reads.
func (m *member) interceptDiskCalls() {
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}}
	for _, number := range []uint32{unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_SYNC_FILE_RANGE, unix.SYS_PWRITE64, unix.SYS_FALLOCATE, unix.SYS_FTRUNCATE} {
		filter = append(filter,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, Jf: 1, K: number},
			unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		must(fmt.Errorf("cannot install a seccomp listener: %w", errno))
	}
	go func() {
		for {
			var call diskCall
			if ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)) {
				go m.delayAndResume(listener, call)
			} else {
				time.Sleep(10 * time.Millisecond) // The caller was interrupted or has exited.
			}
		}
	}()
}

func (m *member) delayAndResume(listener uintptr, call diskCall) {
	if d := m.diskDelay.Load(); d != nil {
		path, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", call.pid, call.args[0]))
		isWALSync := strings.Contains(path, "/wal") && (call.number == unix.SYS_FSYNC || call.number == unix.SYS_FDATASYNC)
		if strings.HasPrefix(path, m.dir+"/") && (isWALSync || !d.onlyWALSyncs) {
			select {
			case <-time.After(d.perCall + rand.N(d.jitter+1)):
			case <-d.ended:
			}
		}
	}
	response := struct {
		id, value    uint64
		errno, flags uint32
	}{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&response))
}

// ioctl retries after EINTR and reports whether the call succeeded.
func ioctl(fd, request uintptr, argument unsafe.Pointer) bool {
	for {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(argument)); errno != unix.EINTR {
			return errno == 0
		}
	}
}
