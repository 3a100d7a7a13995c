package node

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestAFirstStartNeedsAPasswordForAnotherUserThanGuest(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := settings(t, 1)
		c.DefaultUser = "admin"
		_, err := Start(context.Background(), options(t, c))
		wantError(t, err, "--default-user: admin needs a password", "--default-pass-file")
		if !errors.As(err, new(config.Faults)) {
			t.Errorf("%T is no fault of the settings", err)
		}

		c.DefaultPassFile = filepath.Join(t.TempDir(), "password")
		if err := os.WriteFile(c.DefaultPassFile, []byte("secret\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		welcome := []exchange{{"GET", "/api/whoami", "", 200, "admin"}}
		n := start(t, c)
		ready(t, n)
		talkAs(t, n, "admin:secret", welcome)
		talkAs(t, n, "admin:guest", []exchange{{"GET", "/api/whoami", "", 401, ""}})
		stop(t, n)

		if err := os.Remove(c.DefaultPassFile); err != nil {
			t.Fatal(err)
		}
		n = start(t, c) // a restart works although the password is no longer readable
		ready(t, n)
		stop(t, n)
		c.DefaultPassFile = ""
		n = start(t, c) // a restart also works without a password
		ready(t, n)
		talkAs(t, n, "admin:secret", welcome)
	})
}

func TestAStandbyNeedsNoPassword(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		to.DefaultUser = "admin"
		source, standby := start(t, from), start(t, to)
		ready(t, source, standby)
		follows(t, source, standby)
	})
}

func TestAnAdministratorOfTheDefinitionsMakesAPasswordNeedless(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)
	c.DefaultUser, c.LoadDefinitions = "admin", filepath.Join(t.TempDir(), "definitions.json")
	text := `{"users":[{"name":"boss","password":"secret","tags":["administrator"]}]}`
	if err := os.WriteFile(c.LoadDefinitions, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	n := start(t, c)
	ready(t, n)
	talkAs(t, n, "boss:secret", []exchange{{"GET", "/api/users/admin", "", 404, ""}})
}

// Each of two nodes is first started with a password, and stopped before the cluster has created
// its first user.
func TestNoUserIsMadeWithoutAPassword(t *testing.T) {
	simulate(t, func(t *testing.T) {
		both := nodetest.Together(t, 2)
		for i := range both {
			both[i].DefaultUser, both[i].DefaultPass = "admin", "secret"
			stop(t, start(t, both[i]))
			both[i].DefaultPass = ""
		}
		fatal := make(chan error, 1)
		for _, c := range both {
			o := options(t, c)
			o.Fatal = func(err error) {
				select {
				case fatal <- err:
				default:
				}
			}
			startWith(t, o)
		}
		select {
		case err := <-fatal:
			wantError(t, err, "the cluster has no user yet", "admin needs a password")
		case <-time.After(timeout):
			t.Error("nobody asks for a password")
		}
	})
}

// With the default settings, guest can log in only from the node's host, but any host may check
// readiness.
func TestGivenServeWithoutFlagsGuestComesFromThisMachineAlone(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	for name, c := range map[string]struct {
		from, host, header string
		want               int
	}{
		"here":                             {"127.0.0.1:9", "localhost:15672", "", 200},
		"here by IPv6":                     {"[::1]:9", "[::1]:15672", "", 200},
		"another address":                  {"10.0.0.1:9", "10.0.0.2:15672", "", 401},
		"a proxy here":                     {"127.0.0.1:9", "localhost:15672", "X-Forwarded-For", 401},
		"a newer proxy":                    {"127.0.0.1:9", "localhost", "Forwarded", 401},
		"a proxy that says little":         {"127.0.0.1:9", "localhost", "Via", 401},
		"a foreign page in a browser here": {"127.0.0.1:9", "evil.example:15672", "", 401},
	} {
		for path, want := range map[string]int{"/api/whoami": c.want, "/health/ready": 200} {
			r := httptest.NewRequest("GET", path, nil)
			r.RemoteAddr, r.Host = c.from, c.host
			r.SetBasicAuth("guest", "guest")
			if c.header != "" {
				r.Header.Set(c.header, "x")
			}
			w := httptest.NewRecorder()
			n.adminHandler.ServeHTTP(w, r)
			if w.Code != want {
				t.Errorf("%s: GET %s: %d %s, want %d", name, path, w.Code, w.Body, want)
			}
		}
	}
}

func TestAnIgnoredDefaultUserIsLogged(t *testing.T) {
	t.Parallel()
	c, log := settings(t, 1), &lines{}
	n := start(t, c)
	ready(t, n)
	stop(t, n)
	c.DefaultUser, c.DefaultPass = "admin", "secret"
	ready(t, startLogged(t, c, log))
	if said := log.said(t, slog.LevelInfo); !slices.ContainsFunc(said, func(line string) bool {
		return strings.HasPrefix(line, "--default-user is ignored")
	}) {
		t.Errorf("it says %q", said)
	}
}
