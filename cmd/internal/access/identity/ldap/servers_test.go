package ldap

import (
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	goldap "github.com/go-ldap/ldap/v3"

	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
)

const uncached = standard + `,"cache_seconds":0`

func TestAFailedServerCostsOneTimeoutAndIsTriedAgainLater(t *testing.T) {
	simulated(t, uncached, func(t *testing.T, w *world) {
		w.script(unresponsive, "one")
		if took := w.expect("alice", "alice-secret", "alice"); took != 2*time.Second {
			t.Errorf("the first login took %v", took)
		}
		w.script(nil, "one")
		w.taken("")
		if took := w.expect("bob", "bob-secret", "bob"); took != 0 || len(w.taken("one ")) > 0 {
			t.Errorf("the second login took %v, or went to the failed server", took)
		}
		time.Sleep(demotion)
		w.expect("bob", "bob-secret", "bob")
		if len(w.taken("two ")) > 0 {
			t.Error("the first server is not preferred again")
		}
		w.expect("bob", "guessed-secret", "refused")
		if len(w.taken("two ")) > 0 {
			t.Error("a wrong password was tried at a second server, and counts twice towards a lockout")
		}
	})
}

func TestDuringAnOutageFewLoginsWait(t *testing.T) {
	simulated(t, uncached, func(t *testing.T, w *world) {
		w.script(unresponsive, "one", "two")
		w.expect("alice", "alice-secret", "unavailable")
		var logins sync.WaitGroup
		var slow atomic.Int64
		for i := range 500 {
			logins.Go(func() {
				if w.expect(fmt.Sprint("user", i), "x", "unavailable") > time.Second {
					slow.Add(1)
				}
			})
		}
		logins.Wait()
		if slow.Load() > 4 || len(w.taken("")) > 6 {
			t.Errorf("%d of 500 logins waited for more than a second", slow.Load())
		}
		w.script(nil, "one", "two")
		for range 20 {
			logins.Go(func() { w.expect("alice", "alice-secret", "alice") })
			logins.Go(func() { w.expect("bob", "bob-secret", "bob") })
		}
		logins.Wait()
	})
}

// onSearch makes the fake server use the scripted reply s only for searches for a user's groups.
func onSearch(s script) script {
	return func(c net.Conn, id int64, request *ber.Packet) bool {
		return strings.Contains(summary(request), "member=") && s(c, id, request)
	}
}

func withCode(code int) script {
	return func(c net.Conn, id int64, request *ber.Packet) bool {
		return reply(c, id, request, code, "alice-secret")
	}
}

func TestAServerThatMisbehavesIsLeftForTheNextInTime(t *testing.T) {
	raw := func(b string) script {
		return func(c net.Conn, _ int64, _ *ber.Packet) bool {
			_, _ = c.Write([]byte(b))
			return true
		}
	}
	for name, s := range map[string]script{
		"no answer":        unresponsive,
		"closes":           func(c net.Conn, _ int64, _ *ber.Packet) bool { return c.Close() == nil },
		"busy":             withCode(goldap.LDAPResultBusy),
		"another protocol": raw("HTTP/1.1 400 Bad Request\r\n\r\n"),
		"empty message":    raw("\x30\x00"),
		"only an id": func(c net.Conn, id int64, _ *ber.Packet) bool {
			return raw("\x30\x03\x02\x01"+string(rune(id)))(c, id, nil)
		},
		"empty result": func(c net.Conn, id int64, r *ber.Packet) bool { return send(c, id, goldap.ApplicationSearchResultDone) },
		"another id":   func(c net.Conn, id int64, r *ber.Packet) bool { return reply(c, id+7, r, 0, "") },
		"2 GB": func(c net.Conn, _ int64, _ *ber.Packet) bool {
			_, err := c.Write([]byte("\x04\x84\x7f\x00\x00\x00"))
			for sent := 0; err == nil; sent += 1 << 16 {
				if _, err = c.Write(make([]byte, 1<<16)); sent > 2*answerBytesMax {
					t.Error("the answer is read without a bound")
					break
				}
			}
			return true
		},
		"a byte a second": func(c net.Conn, _ int64, _ *ber.Packet) bool {
			for _, err := c.Write([]byte("\x04\x7f")); err == nil; _, err = c.Write([]byte{0}) {
				time.Sleep(time.Second)
			}
			return true
		},
	} {
		for when, s := range map[string]script{"at once": s, "at the groups": onSearch(s)} {
			t.Run(name+" "+when, func(t *testing.T) {
				simulated(t, standard, func(t *testing.T, w *world) {
					w.script(s, "one")
					if took := w.expect("alice", "alice-secret", "alice [monitoring]"); took > 2*time.Second {
						t.Errorf("it took %v", took)
					}
					time.Sleep(2 * time.Second) // for the script to end
				})
			})
		}
	}
}

func TestAnAnswerAboutOneUserIsNoFailureOfTheServer(t *testing.T) {
	onBind := func(s script) script {
		return func(c net.Conn, id int64, r *ber.Packet) bool {
			return summary(r) == "bind "+person("alice") && s(c, id, r)
		}
	}
	for want, s := range map[string]script{
		"referrals are not followed": onBind(withCode(goldap.LDAPResultReferral)),
		"result code 53":             onBind(withCode(goldap.LDAPResultUnwillingToPerform)),
		"server's size limit":        onSearch(withCode(goldap.LDAPResultSizeLimitExceeded)),
		"narrow group_lookup_base": onSearch(func(c net.Conn, id int64, _ *ber.Packet) bool {
			for i := 0; sendEntry(c, id, fmt.Sprintf("cn=%d,dc=x", i)); i++ {
			}
			return true
		}),
	} {
		simulated(t, standard, func(t *testing.T, w *world) {
			w.script(s, "one")
			if took := w.expect("alice", "alice-secret", "refused", want); took != 0 {
				t.Errorf("%s: it took %v", want, took)
			}
			w.script(nil, "one")
			w.expect("bob", "bob-secret", "bob")
			if len(w.taken("two ")) > 0 {
				t.Errorf("%s: the second server was used", want)
			}
		})
	}
}

func TestNoPasswordLeavesTheHostWithoutVerifiedTLS(t *testing.T) {
	ca := certstest.New(t)
	files, _ := ca.Issue("server") // for localhost
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		url, ca string
		offers  bool
		want    string
	}{
		{"ldap://localhost", files.CA, true, "alice"},
		{"ldaps://localhost", files.CA, true, "alice"},
		{"ldap://localhost", files.CA, false, "StartTLS failed"},
		{"ldap://localhost", "", false, "StartTLS failed"},
		{"ldap://localhost", "", true, "--ldap-tls-ca"},
		{"ldaps://localhost", "", true, "--ldap-tls-ca"},
		{"ldap://other", files.CA, true, "not other"},
		{"ldaps://other", files.CA, true, "not other"},
	} {
		w := newWorld(t, standard, func(s *Settings) { s.Servers, s.TLS.CA = []string{c.url}, c.ca })
		w.remote, w.servers.dialer.timeout = net.IPv4(192, 0, 2, 1), time.Minute // only reported; the socket is on loopback
		if c.offers {
			w.tls = &tls.Config{Certificates: []tls.Certificate{pair}}
		}
		w.servers.dialer.connect = w.connectByTCP
		w.expect("alice", "alice-secret", c.want)
		requests := w.taken("")
		if (c.want != "alice" && slices.ContainsFunc(requests, func(r string) bool { return !strings.HasSuffix(r, "starttls") })) ||
			(strings.HasPrefix(c.url, "ldap:") && !strings.HasSuffix(requests[0], "starttls")) {
			t.Errorf("%+v: %q", c, requests)
		}
	}
}

func TestServerURLsAreChecked(t *testing.T) {
	for url, want := range map[string]string{"ldap://a": "a:389", "ldaps://a/": "a:636", "ldaps://[::1]:3269": "[::1]:3269"} {
		if s, err := parseServer(url); err != nil || s.address != want {
			t.Errorf("%s: %+v, %v", url, s, err)
		}
	}
	for _, url := range []string{
		"", "a", "a:389", "http://a", "ldapi:///", "ldap://", "ldap://a:0", "ldap://a:70000", "ldap://a/dc=x", "ldap://u:p-secret@a",
	} {
		if err := CheckURL(url); err == nil || strings.Contains(err.Error(), "-secret") {
			t.Errorf("%s: %v", url, err)
		}
	}
}

// replica returns the script of a server that accepts the bind account and has only some entries.
// It answers a search from any other base with the code.
func replica(code int, has ...string) script {
	return func(c net.Conn, id int64, request *ber.Packet) bool {
		switch {
		case request.Tag != goldap.ApplicationSearchRequest:
			return false
		case slices.Contains(has, text(request.Children[0])):
			return reply(c, id, request, 0, "")
		}
		return reply(c, id, request, code, "")
	}
}

func TestAnEmptyReplicaIsSkippedAndDisconnectsNobody(t *testing.T) {
	const bySearch = inDomain + `"dn_lookup_attribute":"uid"`
	for lookup, rules := range map[string]string{"by pattern": uncached, "by search": bySearch + `,"cache_seconds":0`} {
		for state, empty := range map[string]script{
			"no entries":      replica(goldap.LDAPResultNoSuchObject),
			"only containers": replica(goldap.LDAPResultNoSuchObject, "dc=x", people),
			"only a referral": replica(goldap.LDAPResultReferral),
		} {
			t.Run(lookup+" with "+state, func(t *testing.T) {
				simulated(t, rules, func(t *testing.T, w *world) {
					alice, bob := w.attach("alice"), w.attach("bob")
					w.script(empty, "one")
					w.expect("alice", "alice-secret", "alice [monitoring]")
					w.with(func() { delete(w.passwords, person("bob")) })
					time.Sleep(5 * time.Minute)
					if _, err := bob.Current(); err == nil {
						t.Error("a deleted user stays")
					}
					w.script(unresponsive, "two")
					w.expect("alice", "alice-secret", "unavailable")
					time.Sleep(10 * time.Minute)
					if got := describe(alice.Current()); got != "alice [monitoring]" {
						t.Error(got)
					}
				})
			})
		}
	}
}

func TestAMissingUserIsRefusedByTheFirstServerThatHasUsersOrByAll(t *testing.T) {
	simulated(t, standard, func(t *testing.T, w *world) {
		alice := w.attach("alice")
		w.expect("nobody", "guessed-secret", "refused", "finds no entry")
		if requests := w.taken("two "); len(requests) > 0 {
			t.Errorf("a server that may lag was asked: %q", requests)
		}
		w.with(func() { w.passwords = map[string]string{account: "account-secret"} })
		time.Sleep(5 * time.Minute)
		if _, err := alice.Current(); err == nil {
			t.Error("the directory's last user stays after its deletion")
		}
	})
}
