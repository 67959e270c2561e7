package bench

import (
	"bytes"
	"errors"
	"net"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// delayFsyncs delays each fsync and fdatasync of the programs that the calling goroutine starts from now on. They
// inherit a seccomp filter from its thread. strace would cost too much CPU time, and Go programs ignore LD_PRELOAD.
func delayFsyncs(t *testing.T, d *delay) {
	runtime.LockOSThread() // The thread and its filter end with the test.
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FSYNC, Jt: 2},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	// Without the second flag, each signal would restart the delay.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags,
		uintptr(unsafe.Pointer(&unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})))
	if errno != 0 {
		t.Skipf("delayed fsyncs need seccomp and Linux 5.19: %v", errno)
	}
	var releasing sync.WaitGroup
	releasing.Go(func() { releaseFsyncs(t, listener, d) })
	t.Cleanup(func() {
		releasing.Wait()
		unix.Close(int(listener))
	})
}

// releaseFsyncs lets each intercepted call continue after the delay, until the test ends. Concurrent delays overlap.
func releaseFsyncs(t *testing.T, listener uintptr, d *delay) {
	type call struct {
		id    uint64
		began time.Time
	}
	var waiting []call
	for t.Context().Err() == nil {
		timeout := unix.NsecToTimespec(int64(50 * time.Millisecond))
		if len(waiting) > 0 {
			timeout = unix.NsecToTimespec(int64(d.left(waiting[0].began)))
		}
		if n, _ := unix.Ppoll([]unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}, &timeout, nil); n > 0 {
			var request [10]uint64 // struct seccomp_notif, which begins with the ID
			_, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&request)))
			if errno == 0 { // An interrupted call arrives again.
				waiting = append(waiting, call{request[0], time.Now()})
			}
		}
		for len(waiting) > 0 && d.left(waiting[0].began) == 0 {
			response := struct {
				id, value    uint64
				errno, flags uint32
			}{id: waiting[0].id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			d.record(waiting[0].began)
			_, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&response)))
			if errno != unix.EINTR {
				waiting = waiting[1:]
			}
		}
	}
}

// delayLink returns the address of a relay that delays the traffic to and from a loopback address.
func delayLink(t *testing.T, addr string, d *delay) string {
	l, err := net.Listen("tcp", onRelayHost(addr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			near, err := l.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			} else if err != nil {
				panic(err)
			}
			far, err := net.Dial("tcp", addr)
			if err != nil {
				near.Close()
				continue
			}
			go copyLater(near, far, d)
			go copyLater(far, near, d)
		}
	}()
	return l.Addr().String()
}

// copyLater forwards one direction of a connection until it ends. Unlike the relay of the harness, it waits on a
// timerfd, because time.Sleep rounds half a millisecond up to a whole one.
func copyLater(to, from net.Conn, d *delay) {
	defer to.Close()
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		panic(err)
	}
	timer := os.NewFile(uintptr(fd), "timer")
	defer timer.Close()
	type packet struct {
		data    []byte
		arrived time.Time
	}
	packets := make(chan packet, 1024)
	go func() {
		defer close(packets)
		for buffer := make([]byte, 256<<10); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			packets <- packet{bytes.Clone(buffer[:n]), time.Now()}
		}
	}()
	for p := range packets {
		if left := d.left(p.arrived); left > 0 {
			unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(left))}, nil)
			timer.Read(make([]byte, 8))
		}
		d.record(p.arrived)
		if _, err := to.Write(p.data); err != nil {
			from.Close()
		}
	}
}
