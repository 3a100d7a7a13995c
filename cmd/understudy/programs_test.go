package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/ctl"
	"github.com/understudy-mq/understudy/internal/loopback"
)

// commands.txt lists the commands of RabbitMQ 4.2.5 and of its plugins.
func TestEveryCommandOfRabbitMQWorksOrNamesItsAlternative(t *testing.T) {
	text, err := os.ReadFile("../internal/tools/ctl/testdata/commands.txt")
	succeeds(t, err)
	for name := range strings.FieldsSeq(string(text)) {
		if out, code := ctlWith(t, nil, name, "--help"); code != 0 && !strings.Contains(out, "does not support '"+name+"': ") {
			t.Errorf("%s: exit %d, %s", name, code, out)
		}
	}
}

func TestScriptsForRabbitMQStartProvisionAndStopANode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ports := loopback.Addresses(t, 3)
	script := exec.Command("bash", "../internal/tools/ctl/testdata/lifecycle.sh", dir)
	script.Env = []string{
		asProgram + "=1", "PATH=" + links(t, ctl.Tools...) + ":" + links(t, "rabbitmq-server") + ":" + os.Getenv("PATH"),
		"UNDERSTUDY_AMQP=" + ports[0], "UNDERSTUDY_ADMIN=" + ports[1], "UNDERSTUDY_PEER=" + ports[2],
		"UNDERSTUDY_GROUPS=1", "UNDERSTUDY_DISK_FREE_MIN=0", "GORACE=atexit_sleep_ms=0",
	}
	if out, err := script.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestPluginCommandsEditEnabledPlugins(t *testing.T) {
	file := filepath.Join(t.TempDir(), "enabled_plugins")
	env := map[string]string{"RABBITMQ_ENABLED_PLUGINS_FILE": file, "UNDERSTUDY_DATA": t.TempDir(), "UNDERSTUDY_RABBITMQ_CONFIG": "true"}
	const shovel, both = "[rabbitmq_shovel].\n", "[rabbitmq_prometheus,rabbitmq_shovel].\n"
	for _, c := range []struct {
		before, args, after string
		code                int
	}{
		{"", "enable --offline rabbitmq_shovel", shovel, 0},
		{"\ufeff% a comment\r\n[ 'rabbitmq_shovel'\r\n].", "--offline enable rabbitmq_prometheus", both, 0},
		{both, "disable rabbitmq_prometheus", shovel, 0},
		{"", "enable rabbitmq_auth_backend_ldap", "[rabbitmq_auth_backend_ldap].\n", 0},
		{"", "enable rabbitmq_stream", "[rabbitmq_stream].\n", 0},
		{"[rabbitmq_stream].", "is_enabled --offline rabbitmq_stream", "[rabbitmq_stream].", 69},
		{both, "set rabbitmq_shovel", shovel, 0},
		{"[other,rabbitmq_shovel].", "disable other", shovel, 0},
		{shovel, "enable rabbitmq_prometheus other", shovel, 70},
		{shovel, "disable rabbitmq_shovel", shovel, 70},
		{"", "enable rabbitmq_web_mqtt", "[rabbitmq_web_mqtt].\n", 0},
		{"[rabbitmq_web_mqtt].", "is_enabled --offline rabbitmq_mqtt", "[rabbitmq_web_mqtt].", 0},
		{"[rabbitmq_shovel,rabbitmq_web_stomp].", "disable rabbitmq_stomp", shovel, 0},
		{shovel, "is_enabled --offline rabbitmq_stomp", shovel, 69},
		{"[broken", "enable rabbitmq_shovel", "[broken", 70},
		{shovel, "is_enabled --offline rabbitmq_prometheus", shovel, 69},
		{both, "is_enabled --offline rabbitmq_prometheus", both, 0},
	} {
		succeeds(t, os.WriteFile(file, []byte(c.before), 0o600))
		out, code := ctlWith(t, env, strings.Fields(c.args)...)
		if after, _ := os.ReadFile(file); code != c.code || string(after) != c.after {
			t.Errorf("%s on %q: exit %d and %q, want %d and %q\n%s", c.args, c.before, code, after, c.code, c.after, out)
		}
	}
	delete(env, "UNDERSTUDY_RABBITMQ_CONFIG")
	ctlWith(t, env, "set", "rabbitmq_federation")
	if after, _ := os.ReadFile(file); string(after) != both {
		t.Errorf("a file that the node does not read was changed to %q", after)
	}
}

func TestAwaitOnlineQuorumPlusOneWaitsUntilTheNodeMayStop(t *testing.T) {
	var checks atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == api.StopPath || (strings.HasSuffix(r.URL.Path, "quorum-critical") && checks.Add(1) < 3) {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = io.WriteString(w, "{}")
	}))
	defer node.Close()
	out, code := ctlWith(t, map[string]string{"UNDERSTUDY_ADMIN_URL": node.URL}, "await_online_quorum_plus_one")
	if code != 0 || checks.Load() != 3 {
		t.Errorf("exit %d after %d checks, want 0 after 3: %s", code, checks.Load(), out)
	}
}

func TestAPassedHealthCheckPrintsItsWarnings(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"status":"ok","warnings":["a group stops"]}`)
	}))
	defer node.Close()
	out, warnings, code := run(t, "health", "may-stop", "--admin-url", node.URL)
	if code != 0 || out != "ok\n" || warnings != "understudy: warning: a group stops\n" {
		t.Errorf("exit %d, output %q, standard error %q", code, out, warnings)
	}
}

func TestPingFailsOnlyWhileANewNodeCopiesItsClustersData(t *testing.T) {
	filling := `"` + api.ErrFilling.Error() + `"`
	for _, c := range []struct {
		status int
		body   string
		passes bool
	}{
		{http.StatusOK, `{"ready":true,"filling":` + filling + `}`, false},
		{http.StatusServiceUnavailable, `{"status":"failed","reason":` + filling + `}`, false},
		{http.StatusOK, `{"reason":"no quorum"}`, true},
		{http.StatusServiceUnavailable, `{"status":"failed","reason":"the node is waiting for its cluster"}`, true},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.body)
		}))
		if out, code := ctlWith(t, map[string]string{"UNDERSTUDY_ADMIN_URL": node.URL}, "ping"); (code == 0) != c.passes {
			t.Errorf("%+v: exit %d: %s", c, code, out)
		}
		node.Close()
	}
}
