package harness

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// NarrowLoopback frees 127.1.0.0 and above for other devices. It is a shell script.
const NarrowLoopback = `ip link set lo up; ip addr replace 127.0.0.1/24 dev lo; ip addr del 127.0.0.1/8 dev lo 2>/dev/null || true
echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet
`

// OpenTUN creates a TUN device, which is removed when the test ends.
func OpenTUN(t testing.TB, name string) *os.File {
	t.Helper()
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	device := os.NewFile(uintptr(fd), name)
	t.Cleanup(func() { _ = device.Close() })
	if err != nil {
		t.Fatal(err)
	}
	return device
}

const namespaceVariable = "UNDERSTUDY_TEST_NAMESPACE"

// InNamespace reports whether a top-level test runs in a network namespace of its own. If not, it
// first runs the test again in one, which needs root; the caller then returns.
func InNamespace(t *testing.T) bool {
	t.Helper()
	if os.Getenv(namespaceVariable) != "" {
		return true
	}
	args := slices.Concat(os.Args[1:len(os.Args)-flag.NArg()], []string{"-test.run=^" + t.Name() + "$"})
	self := exec.CommandContext(t.Context(), os.Args[0], args...)
	self.Env = append(os.Environ(), namespaceVariable+"=1", "UNDERSTUDY_BINARY="+Binary(t))
	self.Stdout = os.Stdout
	self.Stderr = os.Stderr
	self.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if err := self.Run(); err != nil {
		t.Fatalf("the test in a network namespace, which needs root: %v", err)
	}
	return false
}

// WANHost is this host as it is reached over a WAN.
const WANHost = "127.9.0.1"

// WAN delays the IP packets between 127.0.0.1 and WANHost. Unlike a proxy it leaves TCP's windows
// and retransmissions to the two ends. It needs InNamespace, iproute2 and nftables.
type WAN struct {
	Bytes atomic.Int64 // the total size of all packets so far

	t     testing.TB
	delay atomic.Int64
}

// StartWAN starts a WAN without delay or loss. It ends with the test.
func StartWAN(t testing.TB) *WAN {
	t.Helper()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	w, device := &WAN{t: t}, OpenTUN(t, "wan")
	shell(t, NarrowLoopback+"ip link set wan mtu 1500 txqueuelen 20000 up; ip route add "+WANHost+" dev wan src 127.0.0.1")
	packets := make(chan chunk, 1<<16)
	running.Go(func() {
		defer close(packets)
		for b := make([]byte, 2048); ; {
			n, err := device.Read(b)
			if err != nil {
				return
			}
			if n >= 20 && b[0]>>4 == 4 {
				// Swapping source and destination turns the packet around and keeps its checksums.
				packets <- chunk{time.Now(), slices.Concat(b[:12], b[16:20], b[12:16], b[20:n])}
				w.Bytes.Add(int64(n))
			}
		}
	})
	running.Go(func() {
		for p := range packets {
			if wait := time.Until(p.came.Add(time.Duration(w.delay.Load()))); wait > 0 {
				pause := unix.NsecToTimespec(wait.Nanoseconds())
				_ = unix.Nanosleep(&pause, nil) // Go's timers are up to a millisecond late
			}
			_, _ = device.Write(p.data)
		}
	})
	return w
}

// SetRoundTrip sets the delay of a packet and its answer together.
func (w *WAN) SetRoundTrip(d time.Duration) { w.delay.Store(int64(d / 2)) }

// SetLoss drops a random share of the packets in both directions.
func (w *WAN) SetLoss(perMille int) {
	w.t.Helper()
	shell(w.t, fmt.Sprintf(`nft -f - <<END
flush ruleset
table ip wan { chain input { type filter hook input priority 0; iifname "wan" numgen random mod 1000 < %d drop; }; }
END`, perMille))
}

func shell(t testing.TB, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}
