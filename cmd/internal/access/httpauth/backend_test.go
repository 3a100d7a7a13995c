package httpauth

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session/auth"
)

var ann = Credentials{User: "ann", Password: "hidden", Owner: "http:ann"}

func backendAt(t *testing.T, url string, s Settings) *Backend {
	s.UserURL = url + "/user"
	s.VhostURL = url + "/vhost"
	s.ResourceURL = url + "/resource"
	s.Timeout = time.Minute
	b, err := New(s, platform.System{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.client.close)
	return b
}

// inProcess is a service without a network.
type inProcess func(*http.Request) string

func (f inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	body := f(r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func backendOf(t *testing.T, s Settings, service inProcess) *Backend {
	b := backendAt(t, "http://service.invalid", s)
	b.client.web.Transport = service
	return b
}

func TestOnlyAllowAdmitsAndNoErrorQuotesThePassword(t *testing.T) {
	const ok = "HTTP/1.0 200 OK\r\n\r\n"
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a redirect has left the server") }))
	defer other.Close()
	for _, c := range [][2]string{
		{ok + " ALLOW a\r\n", "<nil>"},
		{"HTTP/1.0 201 Created\r\n\r\nallow", "<nil>"},
		{"HTTP/1.0 301 Moved\r\nLocation: /user/\r\n\r\n", "<nil>"},
		{ok + "deny hidden is wrong", "login was refused"},
		{ok, "neither"},
		{ok + "allowed: false", "neither"},
		{ok + "hidden", "neither"},
		{ok + "allow" + strings.Repeat(" ", responseBytesMax), "more than"},
		{"HTTP/1.0 500 Error\r\n\r\nallow", "status 500"},
		{"HTTP/1.0 200 OK\r\nContent-Length: 9\r\n\r\nallow", "no valid HTTP"},
		{"HTTP/1.0 307 Moved\r\nLocation: " + other.URL + "\r\n\r\n", "status 307"},
		{"HTTP/1.0 307 Moved\r\nLocation: /user\r\n\r\n", "status 307"},
		{"GET /user?password=hidden\r\n\r\n", "no valid HTTP"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			_, _ = io.WriteString(conn, map[string]string{"/user": c[0], "/user/": ok + "allow"}[r.URL.Path])
		}))
		b := backendAt(t, server.URL, Settings{})
		_, err := b.Login(ann)
		if text := fmt.Sprint(err, b.Failure()); !strings.Contains(text, c[1]) || strings.Contains(text, ann.Password) {
			t.Errorf("%.80q: %s, want %s", c[0], text, c[1])
		}
		server.Close()
	}
}

func TestBothCertificatesAreVerified(t *testing.T) {
	ca := certstest.New(t)
	files, _ := ca.IssueFor("service", "service.invalid")
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "allow")
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert}
	server.StartTLS()
	defer server.Close()
	for i, s := range []Settings{
		{TLS: files, ServerName: "service.invalid"},
		{TLS: files, ServerName: "other.invalid"},
		{TLS: certs.Files{CA: files.CA}, ServerName: "service.invalid"},
		{TLS: certs.Files{Cert: files.Cert, Key: files.Key}, ServerName: "service.invalid"},
	} {
		if _, err := backendAt(t, server.URL, s).Login(ann); (err == nil) != (i == 0) {
			t.Errorf("%+v: %v", s, err)
		}
	}
}

func TestTheCacheKeepsOnlyDecisionsAndIsBounded(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			password string
			refusals bool
			requests int
		}{{"allow", false, 2}, {"deny", false, 4}, {"deny", true, 2}, {"nonsense", true, 4}} {
			requests := 0
			b := backendOf(t, Settings{CacheLifetime: 2 * time.Second, CacheRefusals: c.refusals}, func(r *http.Request) string {
				if r.FormValue("username") != controlUser {
					requests++
				}
				return r.FormValue("password")
			})
			for range 4 {
				time.Sleep(time.Second)
				_, _ = b.Login(Credentials{User: "ann", Password: c.password})
			}
			if _, err := b.Login(ann); err == nil || requests != c.requests+1 {
				t.Errorf("%+v: %d requests; another password: %v", c, requests-1, err)
			}
		}
	})
	c := newCache(time.Hour)
	for i := range 2 * cachedMax {
		c.add(c.keyOf("", fmt.Sprint(i)), decision{})
	}
	if len(c.entries) != cachedMax {
		t.Errorf("%d entries", len(c.entries))
	}
}

func TestHangingLoginsAreBoundedAndDelayNoPermissionCheck(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		var hanging atomic.Int64
		b := backendOf(t, Settings{}, func(r *http.Request) string {
			if r.URL.Path == "/user" {
				hanging.Add(1)
				<-r.Context().Done()
			}
			return "allow"
		})
		begun := time.Now()
		var logins sync.WaitGroup
		for range 3 * requestsMax {
			logins.Go(func() {
				if _, err := b.Login(ann); !errors.As(err, new(Error)) || time.Since(begun) != time.Minute {
					t.Errorf("after %v: %v", time.Since(begun), err)
				}
			})
		}
		synctest.Wait()
		if d, err := b.authorize(account{}, auth.Question{Kind: auth.Queue}); !d.allowed || hanging.Load() != requestsMax {
			t.Errorf("with %d hanging logins: %v", hanging.Load(), err)
		}
		logins.Wait()
		if _, err := b.authorize(account{}, auth.Question{Kind: auth.Topic}); !strings.Contains(fmt.Sprint(err), "auth-http-topic-path") {
			t.Errorf("without a topic path: %v", err)
		}
	})
}

func TestAFailureThatAClientsInputCausesIsNotTheServicesFailure(t *testing.T) {
	for name, fail := range map[string]func(http.ResponseWriter){
		"status 414":    func(w http.ResponseWriter) { w.WriteHeader(http.StatusRequestURITooLong) },
		"status 500":    func(w http.ResponseWriter) { w.WriteHeader(http.StatusInternalServerError) },
		"an error page": func(w http.ResponseWriter) { _, _ = io.WriteString(w, "<html>") },
		"no response":   func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
	} {
		var broken atomic.Bool
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if broken.Load() || strings.Contains(r.URL.RawQuery, "poison") {
				fail(w)
				return
			}
			_, _ = io.WriteString(w, "deny")
		}))
		b := backendAt(t, server.URL, Settings{})
		_, loginErr := b.Login(Credentials{User: "stranger", Password: "poison"})
		_, vhostErr := b.authorize(account{}, auth.Question{Kind: auth.Vhost, Vhost: "poison"})
		_, queueErr := b.authorize(account{}, auth.Question{Kind: auth.Queue, Name: "poison"})
		if loginErr == nil || vhostErr == nil || queueErr == nil || b.Failure() != "" || b.LoginsHang() {
			t.Errorf("%s for one input: the errors are %v, %v and %v, and the failure is %q",
				name, loginErr, vhostErr, queueErr, b.Failure())
		}
		broken.Store(true)
		_, _ = b.Login(ann)
		if b.Failure() == "" || b.LoginsHang() {
			t.Errorf("%s for every input: the failure is %q, and logins hang: %v", name, b.Failure(), b.LoginsHang())
		}
		server.Close()
	}
}

func TestTheRequestsOfOneAddressDoNotDelayAnother(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		b := backendOf(t, Settings{}, func(*http.Request) string {
			time.Sleep(time.Second)
			return "allow"
		})
		other := ann
		other.Peer = &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)}
		for _, e := range []*endpoint{b.user, b.resource} {
			var crowd sync.WaitGroup
			for range 5 * requestsMax {
				crowd.Go(func() { _, _ = b.client.request(e, fair.Source{}, "") })
			}
			synctest.Wait()
			began := time.Now()
			_, loginErr := b.Login(other)
			_, checkErr := b.authorize(account{IP: ipOf(other.Peer)}, auth.Question{Kind: auth.Queue})
			if took := time.Since(began); loginErr != nil || checkErr != nil || took > 3*time.Second {
				t.Errorf("beside a crowd at %s, a login and a check took %v: %v, %v", e.setting, took, loginErr, checkErr)
			}
			crowd.Wait()
		}
	})
}
