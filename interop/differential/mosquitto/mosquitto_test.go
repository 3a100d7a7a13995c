//go:build interop

package mosquitto

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	osuser "os/user"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the random seed of the first program")
	runs      = flag.Uint64("runs", 1000, "the number of programs")
	timeout   = flag.Duration("wait", 2*time.Minute, "the time after which a broker counts as unresponsive")
)

// programsAtOnce is high because some programs wait for an expiry.
const programsAtOnce = 16

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestRandomProgramsAgreeWithMosquitto(t *testing.T) {
	n := harness.Start(t, harness.Options{FrontEnds: true}).Node(1)
	var started atomic.Uint64
	var all sync.WaitGroup
	for range programsAtOnce {
		all.Go(func() {
			for i := started.Add(1) - 1; i < *runs && !t.Failed(); i = started.Add(1) - 1 {
				t.Run(fmt.Sprint(*firstSeed+i), func(t *testing.T) { compareProgram(t, n, *firstSeed+i) })
			}
		})
	}
	all.Wait()
}

func compareProgram(t *testing.T, n *harness.Node, seed uint64) {
	vhost := fmt.Sprint("program", seed)
	must(t, harness.MakeVhost("http://"+n.Admin, vhost))
	steps := generate(seed)
	ours := &run{address: n.MQTT, user: vhost + ":guest"}
	theirs := &run{address: startMosquitto(t), user: "guest", oracle: true}
	var got, want []result
	var both sync.WaitGroup
	both.Go(func() { got = ours.execute(steps) })
	both.Go(func() { want = theirs.execute(steps) })
	both.Wait()
	_, err := n.Do(t.Context(), "DELETE", "/api/vhosts/"+vhost, nil)
	must(t, err)

	var program strings.Builder
	for i := range min(len(got), len(want)) {
		fmt.Fprintf(&program, "%d. %s\n", i+1, steps[i].text)
		if text := difference(steps[i], got[i], want[i]); text != "" {
			t.Fatalf("the last step differs; repeat it with: make interop CLIENT=mosquitto SEED=%d RUNS=1\n%s%s", seed, &program, text)
		}
	}
	if ours.failure != nil || theirs.failure != nil {
		t.Fatalf("%sUnderstudy: %v; Mosquitto: %v", &program, ours.failure, theirs.failure)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// configuration makes Mosquitto keep QoS 0 messages for absent clients, as Understudy does, and
// send a copy for each matching subscription in every version.
const configuration = `listener %[2]s %[1]s
user %[3]s
allow_anonymous true
allow_duplicate_messages true
queue_qos0_messages true
max_inflight_messages 1000
max_queued_messages 10000
set_tcp_nodelay true
sys_interval 0
log_dest none
`

// startMosquitto starts a Mosquitto without any state, and returns its address.
func startMosquitto(t *testing.T) string {
	address := loopback.Addresses(t, 1)[0]
	host, port, err := net.SplitHostPort(address)
	must(t, err)
	account, err := osuser.Current()
	must(t, err)
	file := filepath.Join(t.TempDir(), "mosquitto.conf")
	must(t, os.WriteFile(file, fmt.Appendf(nil, configuration, host, port, account.Username), 0o600))
	cmd := exec.Command("/usr/sbin/mosquitto", "-c", file)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	harness.Eventually(t, func(context.Context) error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return address
}
