package page

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/slapd"
)

// staysLoggedOut reloads the page, and waits for the login form, which appears only if the node refuses the cookie.
func (b *tab) staysLoggedOut() {
	b.t.Helper()
	b.do(chromedp.Reload())
	b.shows("Log in to ")
}

func TestALogoutThatFailsIsNotClaimed(t *testing.T) {
	t.Parallel()
	node := harness.StartNode(t, harness.Options{})
	var cut atomic.Bool
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node.Admin})
	network := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if cut.Load() {
			panic(http.ErrAbortHandler)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(network.Close)
	(&scene{t, node}).put("/api/users/ann", `{"password":"p","tags":"monitoring"}`)
	b := open(t, network.URL)
	b.logIn("ann", "p")
	b.shows("Log out")
	cut.Store(true)
	b.follow("Log out")
	b.shows("The logout has failed", "Log out")
	cut.Store(false)
	b.follow("Log out")
	b.shows("Log in to ")
	b.staysLoggedOut()
}

func TestAnEndedLoginDoesNotReturnWithItsUser(t *testing.T) {
	t.Parallel()
	s := &scene{t, harness.StartNode(t, harness.Options{})}
	s.put("/api/users/ann", `{"password":"p","tags":"monitoring"}`)
	export := s.call("GET", "/api/definitions", "")
	b := open(t, "http://"+s.node.Admin)
	for _, end := range [][2]string{{"PUT", `{"tags":""}`}, {"DELETE", ""}} {
		b.logIn("ann", "p")
		b.shows("Log out")
		s.call(end[0], "/api/users/ann", end[1])
		b.shows("Your login has ended")
		s.call("POST", "/api/definitions", export)
		b.staysLoggedOut()
	}
}

func TestAnLDAPLoginEndsWithItsGroupOrItsAccount(t *testing.T) {
	t.Parallel()
	person, group := slapd.Person("alice", "secret"), slapd.Group("operators", slapd.PersonDN("alice"))
	directory := slapd.Start(t, person, group)
	s := &scene{t, harness.StartNode(t, harness.Options{Args: directory.Args(directory.URL)})}
	s.put("/api/global-parameters/ldap", fmt.Sprintf(`{"value":{"dn_lookup_base":%q,"dn_lookup_attribute":"uid","refresh_seconds":1,
		"cache_seconds":0,"group_lookup_base":%q,"groups":{%q:["read:%%2F/*","tag:monitoring"]}}}`,
		slapd.Base, slapd.Groups, slapd.GroupDN("operators")))
	b := open(t, "http://"+s.node.Admin+"/#/exchanges")
	b.logIn("alice", "wrong")
	b.shows("Wrong username or password")
	for _, entry := range []string{group, person} {
		b.staysLoggedOut()
		b.logIn("alice", "secret")
		b.shows("alice", "amq.topic")
		b.hasNoToken()
		dn, _, _ := strings.Cut(entry, "\n")
		directory.Modify(dn + "\nchangetype: delete\n")
		b.shows("Your login has ended")
		directory.Modify(entry)
		b.await("the node accepts alice again", func() bool {
			r, _ := http.NewRequestWithContext(t.Context(), "GET", "http://alice:secret@"+s.node.Admin+"/api/whoami", nil)
			answer, err := http.DefaultClient.Do(r)
			return err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK
		})
	}
	b.staysLoggedOut()
}
