package main

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-jose/go-jose/v4"
	goldap "github.com/go-ldap/ldap/v3"

	"github.com/understudy-mq/understudy/cmd/internal/admin/migrate"
	"github.com/understudy-mq/understudy/session/auth"
)

// loginMigration is a test server that acts as RabbitMQ's API and as a UAA (an OAuth 2 provider), with a
// directory for the test's files.
type loginMigration struct {
	t   *testing.T
	url string
	dir string
	key ed25519.PrivateKey
}

func newMigration(t *testing.T) *loginMigration {
	m := &loginMigration{t: t, dir: t.TempDir(), key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/uaa/.well-known/openid-configuration":
			fmt.Fprintf(w, `{"issuer":"http://%s/uaa/oauth/token","jwks_uri":"http://%[1]s/uaa/token_keys"}`, r.Host)
		case "/uaa/token_keys":
			_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: m.key.Public()}}})
		case "/api/overview":
			fmt.Fprint(w, `{"rabbitmq_version":"4.2.5"}`)
		case "/api/queues":
			fmt.Fprint(w, `[{"name":"jobs","vhost":"shop","type":"quorum","arguments":{"x-delivery-limit":-1}}]`)
		case "/api/definitions":
			fmt.Fprintf(w, `{"vhosts":[{"name":"shop"}],
				"permissions":[{"user":"alice","vhost":"shop","configure":"","write":"","read":"^mine$"}],
				"users":[{"name":"alice","password_hash":"","tags":[]},
					{"name":"bob","password_hash":%q,"tags":[]}]}`, auth.HashPassword("local"))
		default:
			fmt.Fprint(w, `[]`)
		}
	}))
	t.Cleanup(server.Close)
	m.url = server.URL
	return m
}

func (m *loginMigration) file(name, text string) string {
	path := filepath.Join(m.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		m.t.Fatal(err)
	}
	return path
}

func (m *loginMigration) token(claims string) string {
	options := new(jose.SignerOptions).WithHeader("jku", m.url+"/uaa/token_keys")
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: m.key}, options)
	if err != nil {
		m.t.Fatal(err)
	}
	payload := fmt.Appendf(nil, `{"iss":"%s/uaa/oauth/token","aud":"mq","exp":%d,%s}`, m.url, time.Now().Unix()+3600, claims)
	signed, err := signer.Sign(payload)
	if err != nil {
		m.t.Fatal(err)
	}
	token, _ := signed.CompactSerialize() // cannot fail with a single signature
	return token
}

// check runs migrate check with a secret on standard input, and returns its standard output. The
// test fails unless it prints want and not the secret, and exits with code.
func (m *loginMigration) check(secret string, code int, want string, args ...string) []byte {
	m.t.Helper()
	for attempt := 1; ; attempt++ {
		cmd := program(m.t, append([]string{"migrate", "check", m.url}, args...)...)
		var stdout, stderr bytes.Buffer
		cmd.Stdin = strings.NewReader(secret + "\n")
		cmd.Stdout = &stdout
		cmd.Stderr = &stderr
		_ = cmd.Run() // the exit code is checked
		all := stdout.String() + stderr.String()
		if attempt < 10 && (strings.Contains(all, "does not answer in time") || strings.Contains(all, "no answer within")) {
			continue // retry after a timeout on a busy host
		}
		shown := strings.Contains(all, "hunter2") || (secret != "" && strings.Contains(all, secret[max(0, len(secret)-30):]))
		if cmd.ProcessState.ExitCode() != code || !strings.Contains(all, want) || shown {
			m.t.Errorf("%q: exit %d, want %d and %q without a secret:\n%s", args, cmd.ProcessState.ExitCode(), code, want, all)
		}
		return stdout.Bytes()
	}
}

func TestMigrateCheckTriesASampleToken(t *testing.T) {
	t.Parallel()
	m := newMigration(t)
	conf := "--rabbitmq-conf=" + m.file("rabbitmq.conf", "auth_oauth2.resource_server_id = mq\nauth_oauth2.issuer = "+m.url+"/uaa\n")
	good := m.token(`"sub":"app","scope":"mq.read:shop/*"`)
	nameless := m.token(`"email":"a@example.org","scope":"mq.read:shop/*"`)
	written := filepath.Join(m.dir, "logins.json")
	m.check("", 0, "also_issuers", conf, "--write-logins", written)
	m.check(good, 0, `Accepted by the backend oauth2 as user "app"`, conf, "--try-token", m.file("token", good))
	m.check(m.token(`"sub":"app","scope":"read:*/*"`), 1, "would get no permission", conf, "--try-token=-")

	var r migrate.Report
	err := json.Unmarshal(m.check(nameless, 1, "owner_claims", conf, "--try-token=-", "--json"), &r)
	if err != nil || len(r.InTheWay) != 1 || len(r.Trials) != 1 || r.Trials[0].Accepted {
		t.Errorf("%+v, %v", r, err)
	}
	rules, err := os.ReadFile(written)
	if err != nil {
		t.Fatal(err)
	}
	edited := m.file("edited.json", strings.Replace(string(rules), `"issuer"`, `"owner_claims":"email","issuer"`, 1))
	m.check(nameless, 0, `as user "a@example.org"`, conf, "--try-token=-", "--try-rules", edited)

	m.check(good, 1, "give the name of a file", conf, "--try-token", good)
	m.check(good, 2, "takes a user name", conf, "--try-login", good)
	m.check(good, 2, "only one secret", conf, "--try-token=-", "--try-login=alice")
	m.check(good, 2, "require --rabbitmq-conf", "--try-token=-")
	m.check("", 1, "the input is empty", conf, "--try-token=-")
}

// serveOneEntry answers LDAP requests for a directory that has only uid=alice,dc=x. The password of
// every account is its DN followed by hunter2.
func serveOneEntry(c net.Conn) {
	defer c.Close()
	octets := func(text string) *ber.Packet { return ber.NewString(0, 0, ber.TagOctetString, text, "") }
	for {
		request, err := ber.ReadPacket(c)
		if err != nil {
			return
		}
		operation := request.Children[1]
		code := goldap.LDAPResultSuccess
		tag := ber.Tag(goldap.ApplicationSearchResultDone)
		switch fields := operation.Children; operation.Tag {
		case goldap.ApplicationBindRequest:
			tag = goldap.ApplicationBindResponse
			if fields[2].Data.String() != fields[1].Data.String()+"hunter2" {
				code = goldap.LDAPResultInvalidCredentials
			}
		case goldap.ApplicationSearchRequest:
			attributes := sequenceOf(sequenceOf(octets("uid"), sequenceOf(octets("alice"))))
			respond(c, request, goldap.ApplicationSearchResultEntry, octets("uid=alice,dc=x"), attributes)
		default:
			return
		}
		respond(c, request, tag, ber.NewInteger(0, 0, ber.TagEnumerated, code, ""), octets(""), octets(""))
	}
}

func sequenceOf(items ...*ber.Packet) *ber.Packet {
	sequence := ber.NewSequence("")
	for _, item := range items {
		sequence.AppendChild(item)
	}
	return sequence
}

func respond(to io.Writer, request *ber.Packet, tag ber.Tag, fields ...*ber.Packet) {
	operation := sequenceOf(fields...)
	operation.ClassType, operation.Tag = ber.ClassApplication, tag
	_, _ = to.Write(sequenceOf(request.Children[0], operation).Bytes()) // the next read fails too
}

func TestMigrateCheckTriesASampleLoginAtTheDirectory(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			go serveOneEntry(c)
		}
	}()
	m := newMigration(t)
	settings := fmt.Sprintf(`auth_ldap.servers.1 = 127.0.0.1
		auth_ldap.port = %d
		auth_ldap.dn_lookup_attribute = uid
		auth_ldap.dn_lookup_base = dc=x
		auth_ldap.dn_lookup_bind.user_dn = cn=finder,dc=x
		auth_ldap.dn_lookup_bind.password = cn=finder,dc=xhunter2
		`, listener.Addr().(*net.TCPAddr).Port)
	conf := "--rabbitmq-conf=" + m.file("local.conf", settings+"auth_backends.1.authn = ldap\nauth_backends.1.authz = internal\n")
	const password = "uid=alice,dc=xhunter2"
	m.check(password, 0, "^mine$", conf, "--try-login=alice", "--try-password-file", m.file("password", password))
	m.check("wrong hunter2", 1, "the login of 'alice' would be refused", conf, "--try-login=alice")
	m.check(password, 1, "only users without a local password", conf, "--try-login=bob")
	m.check(password, 1, "the global parameter ldap is invalid", "--rabbitmq-conf", m.file("groups.conf", settings), "--try-login=alice")
}
