package bench

import (
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/rawclient"
	"github.com/understudy-mq/understudy/interop/internal/rawlink"
)

// baselineVariable is the environment variable that makes this program run a reference broker,
// described in JSON, on file descriptor 3.
const baselineVariable = "UNDERSTUDY_BENCH_BASELINE"

// baseline is one process of a reference broker, which either stores nothing or only replicates and
// syncs.
type baseline struct {
	Protocol  string // "0-9-1", "1.0", or "" for a replica of a minimal broker
	Log       string // the log file; "" for a null broker
	Followers []string
	Standby   string
}

func serveBaseline() {
	var b baseline
	check(json.Unmarshal([]byte(os.Getenv(baselineVariable)), &b))
	l, err := net.FileListener(os.NewFile(3, "listener"))
	check(err)
	switch {
	case b.Protocol == "1.0":
		check(rawlink.ServeNull(l))
	case b.Log == "":
		check(rawclient.ServeNull(l))
	case b.Protocol == "":
		openMinimalLog(b).serveLeader(l)
	default:
		check(rawclient.ServeStored(l, openMinimalLog(b).append))
	}
}

// check ends a reference broker's process after an error.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

// start runs the process under a wrapper command until the test ends, and returns its address.
func (b baseline) start(t *testing.T, into *other, wrap []string) string {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	defer l.Close()
	f, err := l.File()
	must(t, err)
	defer f.Close()
	text, err := json.Marshal(b)
	must(t, err)
	argv := slices.Concat(wrap, os.Args[:1])
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Env, cmd.ExtraFiles = []string{baselineVariable + "=" + string(text)}, []*os.File{f}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	into.pids = append(into.pids, cmd.Process.Pid)
	if b.Protocol != "" {
		into.urls = append(into.urls, "amqp://guest:guest@"+l.Addr().String())
	}
	return l.Addr().String()
}

// startNull starts a broker that stores nothing.
func startNull(t *testing.T, protocol string) (b other) {
	baseline{Protocol: protocol}.start(t, &b, nil)
	return b
}

// startMinimal starts a broker that only replicates and syncs. Its standby is behind the WAN.
func startMinimal(t *testing.T, primaryNodes, standbyNodes int, wrap []string) (b other) {
	site := func(leader baseline, nodes int) string {
		for range nodes - 1 {
			follower := baseline{Log: filepath.Join(t.TempDir(), "log")}
			leader.Followers = append(leader.Followers, follower.start(t, &b, wrap))
		}
		leader.Log = filepath.Join(t.TempDir(), "log")
		return leader.start(t, &b, wrap)
	}
	primary := baseline{Protocol: "0-9-1"}
	if standbyNodes > 0 {
		primary.Standby = strings.Replace(site(baseline{}, standbyNodes), "127.0.0.1", harness.WANHost, 1)
	}
	site(primary, primaryNodes)
	return b
}

// undeclared returns the load without queue declarations, which the reference brokers do not
// support.
func (l load) undeclared() load {
	l.null = true
	return l
}
