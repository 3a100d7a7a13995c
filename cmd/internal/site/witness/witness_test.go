package witness

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
)

// The real stores are tested in interop/faults/witness.

func file(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func open(t *testing.T, o Options) *Witness {
	t.Helper()
	w, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

func TestAURLThatNamesNoWitnessIsRefusedWithTheRemedy(t *testing.T) {
	for text, want := range map[string]string{
		"consul://h:8501/mq?dc=third":  "",
		"etcd+http://h:2379/a/b":       "",
		"s3://h/bucket/mq?region=eu-1": "",
		"etcd://a:1,[::1]:2,c:3/mq":    "",
		"s3://a,b:9000/bucket/mq":      "",
		"etcd://a,b:1/mq":              "use consul://",
		"etcd://a:1,/mq":               "use consul://",
		"etcd://a:1, b:1/mq":           "not a URL",
		"etcd://a:1,etcd://b:1/mq":     "use consul://",
		"":                             "use consul://",
		"https://h:1/mq":               "use consul://",
		"etcd://h/mq":                  "use consul://",
		"etcd://:1/mq":                 "use consul://",
		"etcd://h:port/mq":             "not a URL",
		"etcd://h:1":                   "needs a path",
		"consul://h:1/../agent":        "needs a path",
		"s3://h/bucket":                "needs a path",
		"etcd://h:1/mq?dc=x":           "unknown parameter dc",
		"s3://key:se/cret@h/bucket/mq": "--witness-token-file",
	} {
		_, err := config.ParseWitnessURL(text)
		if (err == nil) != (want == "") || (err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "cret"))) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestNoAnswerOfAnotherServerCountsAsAValueOrAWrite(t *testing.T) {
	var redirected atomic.Bool
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { redirected.Store(true) }))
	defer elsewhere.Close()
	for _, a := range []struct {
		status int
		body   string
	}{
		{200, ""}, {200, "<html>"}, {200, "{}"}, {200, "null"}, {200, "[]"}, {200, `[{"Key":"other","ModifyIndex":1}]`},
		{200, `{"succeeded":true}`}, {200, strings.Repeat(" ", answerBytesMax) + "true"},
		{404, "not found"}, {403, "denied"}, {500, "true"}, {307, ""},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", elsewhere.URL)
			w.WriteHeader(a.status)
			_, _ = w.Write([]byte(a.body))
		}))
		for _, kind := range []string{"consul", "etcd", "s3"} {
			s := open(t, Options{URL: kind + "+" + server.URL + "/a/b", TokenFile: file(t, "name:secret\n")}).Record
			if _, _, err := s.Get(t.Context()); err == nil {
				t.Errorf("%s: Get accepts %d %.30q", kind, a.status, a.body)
			}
			if err := s.Swap(t.Context(), "1", []byte("x")); err == nil || errors.Is(err, ErrConflict) {
				t.Errorf("%s: Swap takes %d %.30q for %v", kind, a.status, a.body, err)
			}
		}
		server.Close()
	}
	if redirected.Load() {
		t.Error("a redirect was followed")
	}
}

func TestCredentialsComeFromFilesThatMayBeReplaced(t *testing.T) {
	files, _ := certstest.New(t).Issue("witness")
	secure, err := certs.Mutual(files, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Consul-Token") != "new" {
			w.WriteHeader(http.StatusForbidden)
		}
		_, _ = w.Write([]byte("true"))
	}))
	server.TLS, server.Config.ErrorLog = secure, slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
	server.StartTLS()
	defer server.Close()
	o := Options{URL: strings.Replace(server.URL, "https://127.0.0.1", "consul://localhost", 1) + "/mq", TokenFile: file(t, "old")}
	if err := open(t, o).Record.Swap(t.Context(), "", nil); err == nil || !strings.Contains(err.Error(), "--witness-tls-ca") {
		t.Errorf("with an unknown CA: %v", err)
	}
	o.CA = files.CA
	o.Cert = files.Cert
	o.Key = files.Key
	s := open(t, o).Record
	if err := s.Swap(t.Context(), "", nil); err == nil || !strings.Contains(err.Error(), "--witness-token-file") {
		t.Errorf("with the old token: %v", err)
	}
	if err := errors.Join(os.Rename(file(t, "new\n"), o.TokenFile), s.Swap(t.Context(), "", nil)); err != nil {
		t.Errorf("with the new token: %v", err)
	}
}

// memory is a fake store that can be made to accept a compare-and-swap that should fail.
type memory struct {
	mu      sync.Mutex
	value   []byte
	version int
	lenient func(stale int) bool // given by how many versions the condition is behind
}

func (m *memory) Get(context.Context) ([]byte, Version, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.value, Version(strings.TrimLeft(strconv.Itoa(m.version), "0")), nil
}

func (m *memory) Swap(_ context.Context, version Version, value []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n, _ := strconv.Atoi(string(version)); n != m.version && (m.lenient == nil || !m.lenient(m.version-n)) {
		return ErrConflict
	}
	m.value = value
	m.version++
	return nil
}

func TestTheRaceRefusesAStoreThatCouldPromoteBothSites(t *testing.T) {
	good, late := new(memory), new(memory)
	late.lenient = func(stale int) bool { return stale == 1 && late.version == 10 }
	for name, c := range map[string]struct {
		here, there *memory
		want        error
	}{
		"sound":                     {good, good, nil},
		"ignores conditions":        {&memory{lenient: func(int) bool { return true }}, nil, ErrUnconditional},
		"lets two writers win once": {late, late, ErrUnconditional},
		"separate at each site":     {new(memory), new(memory), ErrSeparate},
	} {
		err, total := Check(t.Context(), c.here, "race"), 0
		for i, s := range []*memory{c.here, c.there} {
			if wins := 0; err == nil {
				wins, err = Race(t.Context(), slog.New(slog.DiscardHandler), s, "race", strconv.Itoa(i))
				total += wins
			}
		}
		if err == nil {
			err = Verify(t.Context(), c.here, "race", total)
		}
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
