package ldap

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	goldap "github.com/go-ldap/ldap/v3"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/session/auth"
)

// These tests use a scripted server over pipes, so that time is simulated and the server can
// misbehave. interop/product/ldap runs against OpenLDAP, and interop/product/samba against Samba.

const (
	people   = "ou=people,dc=x"
	account  = "cn=broker,dc=x"
	standard = `"user_dn_pattern":"uid=${username},ou=people,dc=x","group_lookup_base":"dc=x",
		"groups":{"cn=ops,dc=x":["tag:monitoring"],"cn=admins,dc=x":["tag:administrator"]}`
)

func person(name string) string { return "uid=" + name + "," + people }

// world is a Directory with its servers, which all have the same entries.
type world struct {
	*Directory
	t *testing.T

	mu        sync.Mutex
	passwords map[string]string   // by DN
	groups    map[string][]string // the members by DN
	entries   map[string]fields   // further entries, and further attributes of those above, by DN
	pageSize  int                 // the most entries in one answer; 0 for a server without pages
	local     map[string]auth.User
	connected []*auth.Identity
	changes   int
	requests  []string // "HOST bind DN", "HOST search FILTER" or "HOST starttls"
	log       strings.Builder
	// scripts replace the answers of a host. They return false to give the normal answer.
	scripts map[string]script
	remote  net.IP // the servers' address
	tls     *tls.Config
	// passwordFile, if set, replaces the password with which the node binds to the LDAP servers.
	passwordFile string
}

type script func(c net.Conn, id int64, request *ber.Packet) bool

func unresponsive(net.Conn, int64, *ber.Packet) bool { return true }

func newWorld(t *testing.T, rules string, change ...func(*Settings)) *world {
	w := &world{
		t: t, remote: net.IPv4(127, 0, 0, 1), scripts: map[string]script{}, local: map[string]auth.User{},
		passwords: map[string]string{account: "account-secret", person("alice"): "alice-secret", person("bob"): "bob-secret"},
		groups:    map[string][]string{"cn=ops,dc=x": {person("alice")}},
		entries:   map[string]fields{"": {}, "dc=x": {}, people: {}},
	}
	s := Settings{Servers: []string{"ldap://one", "ldap://two"}, BindDN: account}
	s.Password = func() (password string, _ error) {
		w.with(func() { password = cmp.Or(w.passwordFile, "account-secret") })
		return password, nil
	}
	for _, f := range change {
		f(&s)
	}
	var err error
	w.Directory, err = New(identity.Host{
		Local: func(name string) (u auth.User, ok bool) {
			w.with(func() { u, ok = w.local[name] })
			return u, ok
		},
		Connected: func() (list []*auth.Identity) {
			w.with(func() { list = slices.Clone(w.connected) })
			return list
		},
		Changed: func() { w.with(func() { w.changes++ }) },
		Logger:  slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}, s)
	if err != nil {
		t.Fatal(err)
	}
	w.servers.dialer.connect = w.connect
	w.setRules(rules)
	var running sync.WaitGroup
	running.Go(func() { w.Run(t.Context()) })
	t.Cleanup(func() {
		running.Wait()
		if strings.Contains(w.log.String(), "-secret") {
			t.Errorf("a password is in the log:\n%s", &w.log)
		}
	})
	return w
}

func (w *world) with(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) Write(b []byte) (n int, err error) {
	w.with(func() { n, err = w.log.Write(b) })
	return n, err
}

func (w *world) setRules(rules string) {
	w.t.Helper()
	if err := w.Check([]byte("{" + rules + "}")); err != nil {
		w.t.Fatal(err)
	}
	w.Configure([]byte("{" + rules + "}"))
}

func (w *world) script(s script, hosts ...string) {
	for _, host := range hosts {
		w.with(func() { w.scripts[host] = s })
	}
}

// taken returns and forgets the requests so far that contain a text.
func (w *world) taken(text string) (list []string) {
	w.with(func() { list, w.requests = w.requests, nil })
	return slices.DeleteFunc(list, func(r string) bool { return !strings.Contains(r, text) })
}

// outcome logs in, and returns the user's name and tags, or the kind of the error with its text.
func (w *world) outcome(name, password string) string {
	who, err := w.Login(w.t.Context(), name, password, nil)
	text := describe(who, err)
	if strings.Contains(text, "-secret") {
		w.t.Errorf("a password is in %q", text)
	}
	return text
}

func describe(who *auth.Identity, err error) string {
	switch err := err.(type) {
	case nil:
		return fmt.Sprint(who.User, " ", who.Tags)
	case *auth.Refusal:
		return "refused: " + err.Reason
	case identity.Unavailable:
		return "unavailable: " + err.Error()
	}
	return "ended: " + err.Error()
}

// expect logs in, checks that the outcome contains the texts, and returns the time that it took.
func (w *world) expect(name, password string, texts ...string) time.Duration {
	w.t.Helper()
	began := time.Now()
	got := w.outcome(name, password)
	for _, text := range texts {
		if !strings.Contains(got, text) {
			w.t.Errorf("%q: %q, want %q", name, got, text)
		}
	}
	return time.Since(began)
}

// attach logs a user in who then stays connected.
func (w *world) attach(name string) *auth.Identity {
	w.t.Helper()
	who, err := w.Login(w.t.Context(), name, name+"-secret", nil)
	if err != nil {
		w.t.Fatal(describe(who, err))
	}
	w.with(func() { w.connected = append(w.connected, who) })
	return who
}

type pipe struct {
	net.Conn
	remote net.IP
}

func (p pipe) RemoteAddr() net.Addr { return &net.TCPAddr{IP: p.remote} }

func (w *world) connect(_ context.Context, _, address string) (net.Conn, error) {
	client, server := net.Pipe()
	return w.accept(address, client, server), nil
}

// connectByTCP is for TLS, whose alerts would block on a pipe.
func (w *world) connectByTCP(_ context.Context, _, address string) (net.Conn, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return nil, err
	}
	server, err := l.Accept()
	if err != nil {
		return nil, err
	}
	return w.accept(address, client, server), nil
}

func (w *world) accept(address string, client, server net.Conn) net.Conn {
	host, port, _ := net.SplitHostPort(address)
	if port == "636" {
		go w.serve(host, tls.Server(server, w.tls))
	} else {
		go w.serve(host, server)
	}
	return pipe{client, w.remote}
}

func text(p *ber.Packet) string { return p.Data.String() }

func (w *world) serve(host string, c net.Conn) {
	defer c.Close()
	for bound := ""; ; {
		p, err := ber.ReadPacket(c)
		if err != nil {
			return
		}
		id, request := p.Children[0].Value.(int64), p.Children[1]
		var s script
		w.with(func() { s, w.requests = w.scripts[host], append(w.requests, host+" "+summary(request)) })
		switch {
		case s != nil && s(c, id, request):
		case request.Tag == goldap.ApplicationBindRequest:
			dn := strings.Map(lower, text(request.Children[1]))
			password := text(request.Children[2])
			code, data := goldap.LDAPResultInvalidCredentials, "52e"
			w.with(func() {
				if w.passwords[dn] == password && w.entries[dn]["userAccountControl"] == "514" {
					data = "533"
				} else if w.passwords[dn] == password || password == "" {
					code, bound = 0, dn
				}
			})
			reply(c, id, request, code, "AcceptSecurityContext error, data "+data+", wrong password "+password)
		case request.Tag == goldap.ApplicationSearchRequest && bound == account:
			w.search(c, id, p)
		case request.Tag == goldap.ApplicationSearchRequest:
			reply(c, id, request, goldap.LDAPResultOperationsError, "")
		case request.Tag == goldap.ApplicationExtendedRequest && w.tls != nil:
			reply(c, id, request, 0, "")
			c = tls.Server(c, w.tls)
		default:
			reply(c, id, request, goldap.LDAPResultUnwillingToPerform, "")
		}
	}
}

func summary(request *ber.Packet) string {
	switch request.Tag {
	case goldap.ApplicationBindRequest:
		return "bind " + text(request.Children[1])
	case goldap.ApplicationSearchRequest:
		filter, _ := goldap.DecompileFilter(request.Children[6])
		return "search " + filter
	}
	return "starttls"
}

func octets(s string) *ber.Packet {
	return ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, s, "")
}

func send(c net.Conn, id int64, tag ber.Tag, fields ...*ber.Packet) bool {
	_, err := c.Write(messageOf(id, tag, fields...).Bytes())
	return err == nil
}

func messageOf(id int64, tag ber.Tag, fields ...*ber.Packet) *ber.Packet {
	message := ber.NewSequence("")
	body := ber.Encode(ber.ClassApplication, ber.TypeConstructed, tag, nil, "")
	for _, f := range fields {
		body.AppendChild(f)
	}
	message.AppendChild(ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagInteger, id, ""))
	message.AppendChild(body)
	return message
}

func sendEntry(c net.Conn, id int64, dn string) bool {
	return send(c, id, goldap.ApplicationSearchResultEntry, octets(dn), ber.NewSequence(""))
}

func reply(c net.Conn, id int64, request *ber.Packet, code int, diagnostic string) bool {
	tag := request.Tag + 1
	if request.Tag == goldap.ApplicationSearchRequest {
		tag = goldap.ApplicationSearchResultDone
	}
	return send(c, id, tag, result(code, diagnostic)...)
}

func result(code int, diagnostic string) []*ber.Packet {
	return []*ber.Packet{ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, code, ""), octets(""), octets(diagnostic)}
}
