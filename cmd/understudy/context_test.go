package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/cmd/internal/tools/contexts"
	"github.com/understudy-mq/understudy/cmd/internal/tools/ctl"
	"github.com/understudy-mq/understudy/internal/loopback"
)

// useContextFile gives a test a file of contexts of its own, and returns its path.
func useContextFile(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "new", "contexts.yaml")
	t.Setenv(contexts.FileVariable, path)
	for _, name := range []string{"ADMIN_URL", "ADMIN_CA", "AMQP_URL", "USER"} {
		t.Setenv("UNDERSTUDY_"+name, "")
	}
	return path
}

func saveContext(t *testing.T, saved contexts.Context) {
	t.Helper()
	var f contexts.File
	f.Set("saved", saved)
	if err := f.Save(); err != nil {
		t.Fatal(err)
	}
}

func TestTestsHaveNoFileOfContextsByDefault(t *testing.T) {
	if path := contexts.Path(); path != "" {
		t.Errorf("tests would read %s", path)
	}
}

func TestOneContextServesHTTPAndAMQPOverTLS(t *testing.T) {
	useContextFile(t)
	files, _ := certstest.New(t).IssueFor("node", "localhost")
	amqps := loopback.Addresses(t, 1)[0]
	s := serveNode(t, "--admin-tls-cert", files.Cert, "--admin-tls-key", files.Key,
		"--amqps", amqps, "--tls-cert", files.Cert, "--tls-key", files.Key)
	byName := strings.NewReplacer("http://", "https://", "127.0.0.1", "localhost").Replace
	admin := " --admin-url " + byName(s.admin) + " --admin-ca " + files.CA
	const password = "p@ss:/%?#"
	wantSuccess(t, "users add ann "+password+" administrator"+admin, "")
	wantFailure(t, "context set a --user ann:wrong"+admin, "was not saved")
	wantFailure(t, "context set a --amqp-url amqps://"+amqps+"/shop"+admin, "--vhost")
	wantFailure(t, "context set a --amqp-url amqps://bob:x@"+amqps+admin, "another login")
	wantFailure(t, "context show", "no current context")
	printed := wantSuccess(t, "context set a --user ann:"+password+admin, "amqps://"+byName(amqps))
	if t.Failed() {
		t.FailNow() // without a context, the next commands would use the default ports
	}
	wantSuccess(t, "vhosts add a/b", "")
	wantSuccess(t, "queues add q --vhost a/b", "")
	wantSuccess(t, "publish q hello --vhost a/b", "")
	wantSuccess(t, "get q --vhost a/b", "hello")
	if out, text, _ := run(t, "bench", "--vhost", "missing"); !strings.Contains(text,
		`context "a": cannot connect: 530 NOT_ALLOWED`) {
		t.Errorf("bench did not log in with the context: %s%s", out, text)
	}
	wantFailure(t, "get q --amqp-url amqps://"+byName(amqps), "with --amqp-ca")
	wantFailure(t, "get q --amqp-url amqps://"+byName(amqps)+" --amqp-ca "+files.CA, "no queue 'q'")

	wantSuccess(t, "context set b"+admin, "current false")
	wantFailure(t, "context use c", `no context "c"`)
	wantFailure(t, "status --context c", `no context "c"`)
	wantSuccess(t, "context use b", "")
	printed += wantSuccess(t, "context list", "b true guest") + wantSuccess(t, "context show a --json", `"user":"ann"`)
	if strings.Contains(printed, "p@ss") {
		t.Errorf("the password was printed: %s", printed)
	}
	t.Setenv("UNDERSTUDY_AMQP_URL", "amqp://127.0.0.1:1")
	wantSuccess(t, "context set b"+admin, "amqps://"+byName(amqps))
	wantSuccess(t, "context use b", "UNDERSTUDY_AMQP_URL is set")
	wantSuccess(t, "context delete b", "")
	wantFailure(t, "context show", "no current context")
}

// The commands are only prepared, so nothing connects to the URLs.
func TestASavedLoginGoesOnlyToTheSavedURLs(t *testing.T) {
	useContextFile(t)
	saveContext(t, contexts.Context{AdminURL: "https://saved", AMQPURL: "amqps://saved", User: "ann:marker"})
	for _, c := range []struct {
		variable, flag string
		chosen         bool
	}{
		{}, {chosen: true}, {flag: "admin-url"}, {flag: "amqp-url"}, {flag: "admin-url", chosen: true}, {flag: "amqp-url", chosen: true},
		{variable: "ADMIN_URL"}, {variable: "AMQP_URL"}, {variable: "ADMIN_URL", chosen: true}, {variable: "AMQP_URL", chosen: true},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			if c.variable != "" {
				t.Setenv("UNDERSTUDY_"+c.variable, "other://other")
			}
			for _, cmd := range allCommands(root()) {
				flags, path := cmd.Flags(), cmd.CommandPath()
				if c.flag != "" && flags.Set(c.flag, "other://other") != nil {
					continue
				}
				_ = flags.Set("into", "vhost") // lost-tail then uses AMQP
				if c.chosen {
					_ = flags.Set("context", "saved") // fails for a command that does not connect
				}
				connects := (flags.Lookup("admin-url") != nil || flags.Lookup("amqp-url") != nil) && path != "understudy context set"
				if err := prepare(cmd, nil); (err != nil) != (connects && c.chosen && c.flag != "") {
					t.Errorf("%s: the error is %v", path, err)
				}
				values := ""
				flags.VisitAll(func(f *pflag.Flag) { values += " " + f.Value.String() })
				want := connects && c.flag == "" && (c.chosen || (c.variable == "" && !strings.HasSuffix(path, "-stop")))
				elsewhere := strings.Contains(values, "other://") || strings.Contains(values, "127.0.0.1")
				if strings.Contains(values, "marker") != want || (want && elsewhere) {
					t.Errorf("%s: the context should be used: %v; the flags are%s", path, want, values)
				}
			}
		})
	}
}

func TestASavedLoginIsNotRedirectedOrSentWithoutTLS(t *testing.T) {
	useContextFile(t)
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the redirect was followed") }))
	defer other.Close()
	node := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	defer node.Close()
	saveContext(t, contexts.Context{AdminURL: node.URL, User: "ann:x"})
	wantFailure(t, "queues list", "redirects to")
	wantFailure(t, "context set b --admin-url "+node.URL, "redirects to")
	wantFailure(t, "support-bundle --also "+other.URL, "--also needs --user")
	wantFailure(t, "get q", "redirects to")
	if got := reportedBroker("https://node", &api.Overview{Listeners: []api.Listener{{Protocol: "amqp", Port: 5672}}}); got != "" {
		t.Errorf("a login for HTTPS would go to %s", got)
	}
}

func TestAnExposedOrDamagedFileOfContextsIsRefused(t *testing.T) {
	path := useContextFile(t)
	saveContext(t, contexts.Context{})
	if err := os.WriteFile(path, []byte("another: file"), 0o600); err != nil {
		t.Fatal(err)
	}
	wantFailure(t, "context use saved", "not a valid file of contexts")
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	wantFailure(t, "context list", "chmod 600")
}

func TestEveryCommandFollowsTheNodeThatServesClients(t *testing.T) {
	useContextFile(t)
	s := serveNode(t)
	var switchedOver atomic.Bool
	former := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !switchedOver.Load():
			fmt.Fprint(w, `{"node":"n","listeners":[{"node":"n","protocol":"amqp","port":`+r.Host[strings.LastIndex(r.Host, ":")+1:]+`}]}`)
		case r.URL.Path != "/api/whoami":
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer former.Close()
	both := former.URL + "," + s.admin
	wantSuccess(t, "users add ann p@ss:/ administrator --admin-url "+s.admin, "")
	wantSuccess(t, "context set sites --user ann:p@ss:/ --admin-url "+both, "")
	switchedOver.Store(true)
	wantSuccess(t, "vhosts add shop", "")
	wantSuccess(t, "queues add q --vhost shop", "")
	for _, source := range []string{"the context", "the variables"} {
		if source == "the variables" {
			wantSuccess(t, "context delete sites", "")
			t.Setenv("UNDERSTUDY_ADMIN_URL", both)
			t.Setenv("UNDERSTUDY_USER", "ann:p@ss:/")
		}
		for _, reader := range []string{"get q", "consume q --count 1"} {
			wantSuccess(t, "publish q hello --vhost shop", "")
			wantSuccess(t, reader+" --vhost shop", "hello")
		}
		wantFailure(t, "bench --vhost missing", "530 NOT_ALLOWED")
		for command, want := range map[string]int{"list_queues -p shop": 0, "stop_app --context sites": 64, "ping --context none": 64} {
			var out strings.Builder
			p := ctl.Process{Stdout: &out, Stderr: &out, Getenv: os.Getenv, UsesContext: true}
			if code := ctl.Run(t.Context(), p, strings.Fields(command)); code != want {
				t.Errorf("with %s, ctl %s exits with %d: %s", source, command, code, &out)
			}
		}
	}

	wantSuccess(t, "users limits set ann max-channels 7", "")
	wantSuccess(t, "vhosts limits set shop max-queues 1", "")
	wantSuccess(t, "users limits list", "ann max-channels=7")
	wantSuccess(t, "vhosts limits show shop", "shop max-queues=1")
	wantFailure(t, "queues add second --vhost shop", "limit")
	wantFailure(t, "users limits set ann max-queues 1", "")
	wantFailure(t, "vhosts limits show missing", "")
	wantSuccess(t, "vhosts limits delete shop max-queues", "")
	wantSuccess(t, "queues add second --vhost shop", "")
}

func TestEachOptionOfABrokersURLIsHonouredOrRefused(t *testing.T) {
	useContextFile(t)
	s := serveNode(t)
	wantSuccess(t, "queues add q --admin-url "+s.admin, "")
	for _, end := range []string{"/", "%2F?heartbeat=0&frame_max=8192&auth_mechanism=amqplain"} {
		wantSuccess(t, "publish q hello --amqp-url "+strings.Replace(s.amqp, ":guest@", "@", 1)+end, "")
	}
	for _, option := range []string{"vhost=shop", "amqp.vhost=shop", "hostname=vhost:shop", "verify=verify_peer"} {
		for _, command := range []string{"publish q x", "get q", "consume q", "bench", "context set c --admin-url " + s.admin} {
			wantFailure(t, command+" --amqp-url "+s.amqp+"?"+option, "the options for this URI are")
		}
	}
}
