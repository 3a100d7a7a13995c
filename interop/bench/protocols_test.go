package bench

import (
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/rawclient"
	"github.com/understudy-mq/understudy/interop/rawlink"
)

// nullVariable has this program be a null broker of the protocol that it names, on the listener that it is given: a process of its own, as a node is.
const nullVariable = "UNDERSTUDY_BENCH_NULL"

var nulls = map[string]func(net.Listener) error{"0-9-1": rawclient.ServeNull, "1.0": rawlink.ServeNull}

func serveNull() {
	l, err := net.FileListener(os.NewFile(3, "listener"))
	if err == nil {
		err = nulls[os.Getenv(nullVariable)](l)
	}
	panic(err)
}

func startNull(t *testing.T, protocol string) other {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	defer l.Close()
	f, err := l.File()
	must(t, err)
	defer f.Close()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env, cmd.ExtraFiles, cmd.SysProcAttr = []string{nullVariable + "=" + protocol}, []*os.File{f}, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return other{urls: []string{"amqp://guest:guest@" + l.Addr().String()}, pids: []int{cmd.Process.Pid}}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestProtocols measures AMQP 1.0: plain sockets beside those of AMQP 0-9-1, and go-amqp beside what it reaches with
// a null broker. Without -measure it shows that the latter can be measured.
func TestProtocols(t *testing.T) {
	warmup, lasts, times := 100*time.Millisecond, 200*time.Millisecond, 1
	if *measuring {
		warmup, lasts, times = time.Second/2, *duration/5, *rounds
	}
	for _, name := range []string{"raw10", "raw10-3", "lib10"} {
		l := named(name)
		if !wanted(name) || l.raw && !*measuring {
			continue
		}
		t.Run(name, func(t *testing.T) {
			mark := &side{name: "0-9-1", load: l}
			if l.raw {
				mark.load.v10, mark.broker = false, ours(t, l.nodes)
			} else {
				mark.name, mark.broker, mark.load.null = "null", startNull(t, "1.0"), true
			}
			all := sides{mark, {name: "1.0", against: mark.name, broker: ours(t, l.nodes), load: l}}
			must(t, all.take(times, warmup, lasts))
			t.Logf("%d rounds of %v:%v", times, lasts, all)
		})
	}
}
