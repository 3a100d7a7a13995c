package harness

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/conda"
)

// rabbitMQBoot is how long RabbitMQ may take to start on a busy machine.
const rabbitMQBoot = 10 * time.Minute

// RabbitMQ is a node of the RabbitMQ that is installed, in directories and on ports of its own. It
// ends with the test.
type RabbitMQ struct {
	Admin, URL string   // the URLs of the HTTP API and the AMQP port
	Peer       string   // the address at which the other nodes connect
	Wrap       []string // a command that runs the server from the next Start on

	t    testing.TB
	dir  string
	sbin string // the directory of its programs
	env  []string
	cmd  *exec.Cmd // nil while it does not run

	withoutStatistics bool
}

// StartRabbitMQ starts a RabbitMQ of one node, and returns the URLs of its HTTP API and of its AMQP
// port.
func StartRabbitMQ(t testing.TB, plugins ...string) (admin, amqp string) {
	t.Helper()
	r := StartRabbitMQs(t, 1, plugins...)[0]
	return r.Admin, r.URL
}

// StartRabbitMQ4 starts one node of RabbitMQ 4.2.5 with the management plugin.
func StartRabbitMQ4(t testing.TB, plugins ...string) *RabbitMQ {
	t.Helper()
	return StartRabbitMQs(t, 1, plugins...)[0]
}

// StartRabbitMQ3 starts one node of Debian's RabbitMQ 3.10, for tests of migration.
func StartRabbitMQ3(t testing.TB) *RabbitMQ {
	t.Helper()
	return StartConfiguredRabbitMQ3(t, "")
}

// StartConfiguredRabbitMQ3 is StartRabbitMQ3 with further lines for rabbitmq.conf, and further plugins.
func StartConfiguredRabbitMQ3(t testing.TB, config string, plugins ...string) *RabbitMQ {
	t.Helper()
	found, err := filepath.Glob("/usr/lib/rabbitmq/lib/rabbitmq_server-*/sbin")
	if err != nil || len(found) == 0 {
		t.Fatalf("Debian's RabbitMQ is missing (`make clients FOR=tools` installs it with apt-get): %v", err)
	}
	return startRabbitMQs(t, found[0], os.Getenv("PATH"), []string{config}, plugins)[0]
}

// StartRabbitMQs starts a cluster of RabbitMQ 4.2.5 with the management plugin and the named ones.
// The first use installs conda-forge's package in the user's cache directory, which needs
// micromamba.
func StartRabbitMQs(t testing.TB, nodes int, plugins ...string) []*RabbitMQ {
	t.Helper()
	return StartConfiguredRabbitMQs(t, make([]string, nodes), plugins...)
}

// StartConfiguredRabbitMQs is like StartRabbitMQs. It starts one node for each element of configs,
// which has further lines for that node's rabbitmq.conf.
func StartConfiguredRabbitMQs(t testing.TB, configs []string, plugins ...string) []*RabbitMQ {
	t.Helper()
	server, err := conda.Install("rabbitmq-4.2.5", "lib/rabbitmq/sbin/rabbitmq-server", "rabbitmq-server=4.2.5")
	if err != nil {
		t.Fatal(err)
	}
	sbin := filepath.Dir(server)
	erlang := filepath.Join(sbin, "../../../bin")
	return startRabbitMQs(t, sbin, erlang+":"+os.Getenv("PATH"), configs, plugins)
}

func startRabbitMQs(t testing.TB, sbin, path string, configs, plugins []string) (all []*RabbitMQ) {
	t.Helper()
	home := t.TempDir()
	epmd := port(loopback.Addresses(t, 1)[0])
	t.Cleanup(func() { _ = exec.Command("env", "PATH="+path, "epmd", "-port", epmd, "-kill").Run() })
	for i, config := range configs {
		dir := t.TempDir()
		addresses := loopback.Addresses(t, 3)
		name := "tools"
		settings := fmt.Sprintf(
			"listeners.tcp.1 = %s\ndistribution.listener.interface = 127.0.0.1\nmanagement.tcp.ip = 127.0.0.1\nmanagement.tcp.port = %s\n", addresses[0], port(addresses[1]))
		if i > 0 {
			name = fmt.Sprint(name, i)
			settings += "cluster_formation.peer_discovery_backend = classic_config\ncluster_formation.classic_config.nodes.1 = tools@localhost\n"
		}
		for file, text := range map[string]string{
			"rabbitmq.conf":   settings + config,
			"enabled_plugins": "[" + strings.Join(append(plugins, "rabbitmq_management"), ",") + "].\n",
		} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		r := &RabbitMQ{Admin: "http://" + addresses[1], URL: "amqp://guest:guest@" + addresses[0] + "/", t: t, dir: dir, sbin: sbin}
		r.Peer = addresses[2]
		r.withoutStatistics = strings.Contains(config, "disable_metrics_collector = true")
		r.env = append(os.Environ(), "HOME="+home, "PATH="+path, "RABBITMQ_NODENAME="+name+"@localhost", "RABBITMQ_CONF_ENV_FILE=/dev/null",
			"RABBITMQ_CONFIG_FILE="+filepath.Join(dir, "rabbitmq"), "RABBITMQ_ENABLED_PLUGINS_FILE="+filepath.Join(dir, "enabled_plugins"),
			"RABBITMQ_MNESIA_BASE="+dir, "RABBITMQ_LOG_BASE="+dir, "RABBITMQ_PID_FILE="+filepath.Join(dir, "pid"),
			"RABBITMQ_DIST_PORT="+port(addresses[2]), "ERL_EPMD_PORT="+epmd, "ERL_EPMD_ADDRESS=127.0.0.1",
			// RabbitMQ reserves file handles for each quorum queue. With thousands of queues it would accept
			// no client.
			"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-rabbit file_handles_high_watermark 1000000",
			"ERL_EPMD_RELAXED_COMMAND_CHECK=1") // lets the test stop epmd while it still lists RabbitMQ as running
		t.Cleanup(r.Kill9)
		r.Start()
		all = append(all, r)
	}
	return all
}

// Errors returns the lines of RabbitMQ's log that have the level error.
func (r *RabbitMQ) Errors() (lines []string) {
	files, _ := filepath.Glob(filepath.Join(r.dir, "*@localhost.log")) // the pattern is valid
	if len(files) != 1 {
		r.t.Fatalf("RabbitMQ's logs are %q", files)
	}
	text, err := os.ReadFile(files[0])
	if err != nil {
		r.t.Fatal(err)
	}
	return slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool { return !strings.Contains(line, "[error]") })
}

// Start starts RabbitMQ with its existing data, and waits until it serves.
func (r *RabbitMQ) Start() {
	t := r.t
	t.Helper()
	log, err := os.Create(filepath.Join(r.dir, "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	argv := slices.Concat([]string{"-c", `ulimit -n "$(ulimit -Hn)"; exec "$@"`, "sh"},
		r.Wrap, []string{filepath.Join(r.sbin, "rabbitmq-server")})
	cmd := exec.Command("sh", argv...) // some loads have thousands of clients
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.Env = r.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	r.cmd = cmd
	for end := time.Now().Add(rabbitMQBoot); ; time.Sleep(200 * time.Millisecond) {
		// RabbitMQ's API responds before it has the nodes' statistics.
		text, err := ask(t.Context(), http.MethodGet, r.Admin+"/api/nodes?columns=name,os_pid", nil)
		n := strings.Count(string(text), `"os_pid"`)
		if err == nil && (r.withoutStatistics || (n > 0 && n == strings.Count(string(text), `"name"`))) {
			return
		}
		if out, _ := os.ReadFile(log.Name()); time.Now().After(end) || strings.Contains(string(out), "BOOT FAILED") {
			t.Fatalf("RabbitMQ has failed, or has not started in %v:\n%s", rabbitMQBoot, out)
		}
	}
}

// Ctl runs rabbitmqctl against the node.
func (r *RabbitMQ) Ctl(args ...string) error {
	cmd := exec.Command(filepath.Join(r.sbin, "rabbitmqctl"), args...)
	cmd.Env = r.env
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("rabbitmqctl %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// Pause stops all of RabbitMQ's processes with SIGSTOP.
func (r *RabbitMQ) Pause() error { return syscall.Kill(-r.Pid(), syscall.SIGSTOP) }

// Resume continues the processes that Pause has stopped.
func (r *RabbitMQ) Resume() error { return syscall.Kill(-r.Pid(), syscall.SIGCONT) }

// SlowDisk is like Node.SlowDisk, but needs the permission to trace.
func (r *RabbitMQ) SlowDisk(delay time.Duration) (stop func()) {
	r.t.Helper()
	text, readErr := os.ReadFile(filepath.Join(r.dir, "pid")) // of Erlang's process
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		r.t.Fatal(errors.Join(readErr, err))
	}
	stop, attached, err := delaySyncs(pid, delay)
	if !attached {
		r.t.Fatalf("strace has not attached (error: %v)", err)
	}
	return stop
}

// Pid returns the id of RabbitMQ's root process.
func (r *RabbitMQ) Pid() int { return r.cmd.Process.Pid }

// Kill9 kills all of RabbitMQ's processes with SIGKILL, if it is running.
func (r *RabbitMQ) Kill9() {
	if r.cmd != nil {
		_ = syscall.Kill(-r.Pid(), syscall.SIGKILL)
		_ = r.cmd.Wait()
		r.cmd = nil
	}
}

// port returns the text after the last colon of an address or an admin URL.
func port(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }
