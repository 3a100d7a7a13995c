package main

import (
	"compress/gzip"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/internal/loopback"
)

// marker begins every planted secret. The rest of a secret says where it was planted.
const marker = "Zq7MARKx"

// encodings returns texts of which one appears wherever a secret does: plain, in hex, as a printed
// byte slice, and in Base64 at each alignment.
func encodings(secret string) []string {
	b := []byte(secret)
	forms := []string{secret, hex.EncodeToString(b), fmt.Sprintf("% x", b), strings.Trim(fmt.Sprint(b), "[]")}
	for skip := range 3 {
		whole := b[skip:][:(len(b)-skip)/3*3]
		forms = append(forms, base64.StdEncoding.EncodeToString(whole), base64.URLEncoding.EncodeToString(whole))
	}
	slices.Reverse(b) // as a little-endian word in a stack trace
	return append(forms, hex.EncodeToString(b))
}

// findSecret returns the surroundings of a secret in a file, which may be compressed, or "".
func findSecret(file, secret string) string {
	if r, err := gzip.NewReader(strings.NewReader(file)); err == nil {
		plain, _ := io.ReadAll(r)
		return findSecret(string(plain), secret)
	}
	found := ""
	forms := encodings(secret)
	for line := range strings.Lines(strings.ToLower(file)) {
		if slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(line, strings.ToLower(form)) }) {
			found += line
		}
	}
	return found
}

func wantNoSecret(t *testing.T, files map[string]string, secrets ...string) {
	t.Helper()
	for path, file := range files {
		for _, secret := range secrets {
			if found := findSecret(file, secret); found != "" {
				t.Errorf("%s has %s:\n%.3000s", path, secret, found)
			}
		}
	}
}

func TestTheSearchFindsEncodedAndCompressedSecrets(t *testing.T) {
	for _, before := range []string{"", "u", "u:"} {
		var file strings.Builder
		w := gzip.NewWriter(&file)
		_, err := io.WriteString(w, base64.StdEncoding.EncodeToString([]byte(before+marker+"rest")))
		succeeds(t, errors.Join(err, w.Close()))
		if findSecret(file.String(), marker) == "" {
			t.Errorf("the marker after %q is not found", before)
		}
	}
}

// TestNoSettingShowsASecret in package config plants a marker in each single setting.
func TestABundleHasNoPlantedSecret(t *testing.T) {
	nodetest.WithoutAWS(t)
	var started atomic.Bool
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !started.Load() && strings.HasSuffix(r.URL.Path, "/record") { // a new cluster waits for its witness
			witness.NewMemory().ServeHTTP(w, r)
			return
		}
		http.Error(w, fmt.Sprint(r.URL, r.Header), http.StatusBadRequest) // repeats the credentials
	}))
	defer echo.Close()
	host := echo.Listener.Addr().String()
	for _, name := range []string{"UNRELATED", "AWS_SECRET_ACCESS_KEY", "RABBITMQ_ERLANG_COOKIE"} {
		t.Setenv(name, marker+name)
	}
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "x-key="+marker+"otel")
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "10")
	ports := loopback.Addresses(t, 3)
	tls, _ := certstest.New(t).Issue("node")
	key := base64.StdEncoding.EncodeToString([]byte(marker + "-encryption-key-32-bytes"))
	service := echo.URL + "/" + marker + "path?k=" + marker + "query"
	file := saved(t, "log-level: debug\n# "+marker+"comment")
	s := serveNode(t, "--config", file, "--default-pass", marker+"flag", "--encryption-key-command", "echo "+key+" # "+marker+"command",
		"--amqps", ports[0], "--tls-cert", tls.Cert, "--tls-key", tls.Key,
		"--link", ports[1], "--link-serve-token-file", saved(t, marker+"-link-token-of-sufficient-length"),
		"--witness", "consul+http://"+host+"/"+marker+"witness", "--witness-token-file", saved(t, marker+"consul"),
		"--otlp-endpoint", echo.URL+"/"+marker+"otlp", "--trace", "100%",
		"--ldap-servers", "ldap://"+ports[2], "--ldap-bind-dn", "cn=a", "--ldap-bind-password-file", saved(t, marker+"ldap"),
		"--auth-http-user-path", service, "--auth-http-vhost-path", service, "--auth-http-resource-path", service)
	ctlOn(t, s, 0, "change_password", "guest", "guest")
	started.Store(true)
	crash := fmt.Sprintf("panic: %s\n\ngoroutine 1 [running]:\nmain.f(0x%x)\n\t/main.go:1\n", marker, marker)
	succeeds(t, os.WriteFile(filepath.Join(s.data, "last-crash.txt"), []byte(crash), 0o600))
	succeeds(t, os.WriteFile(file, []byte(marker+"key: 1\nweight: "+marker+"value"), 0o600))
	s.signal(syscall.SIGHUP)

	plantByAPI(t, s, ports[2])
	plantInBackups(t, s)
	plantByAMQP(t, s)
	plantByLogins(t, s, ports[0], ports[1])
	plantInEveryRoute(t, s)
	for _, line := range []string{"cannot reload", "[bridges]", "ERROR [backup]", "WARN [tracing]", "[auth]", "DEBUG [amqp]", marker} {
		s.awaitLog(line)
	}
	var user struct {
		Hash string `json:"password_hash"`
	}
	succeeds(t, s.api().Fetch("/api/users/app", &user))
	pem, err := os.ReadFile(tls.Key)
	succeeds(t, err)

	files := collectBundle(t, s, "--profile-seconds", "1", "--also", "http://u:"+marker+"also@"+ports[2])
	wantContents(t, files, "site-1/node-1, no the admin port http://"+ports[2])
	wantNoSecret(t, files, marker, user.Hash, strings.Split(string(pem), "\n")[2])
}

// plantByAPI stores secrets in the cluster. Nothing listens at host.
func plantByAPI(t *testing.T, s *server, host string) {
	fill := strings.NewReplacer("MARK", marker, "HOST", host)
	for _, x := range [][2]string{
		{"users/app", `{"password":"MARKpassword","tags":""}`},
		{"users/hashed", `{"password_hash":"MARKAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA","tags":""}`},
		{"queues/%2F/q", `{"durable":true,"arguments":{"note":"MARKargument"}}`},
		{"vhosts/other", `{"description":"MARKdescription"}`},
		{"global-parameters/own", `{"value":"MARKparameter"}`},
		{"global-parameters/oauth2", `{"value":{"resource_server_id":"r","signing_keys":{"k":{"kty":"MAC","value":"MARK-signing-key-of-more-than-32-bytes"}}}}`},
		{"parameters/shovel/%2F/s", `{"value":{"src-uri":"amqp://MARKuser:MARKshovel@HOST/MARKvhost","src-queue":"q","dest-uri":"amqp://","dest-queue":"q"}}`},
		{"parameters/federation-upstream/%2F/u", `{"value":{"uri":["amqp://u:MARK%2Ffederation@HOST"]}}`},
		{"policies/%2F/p", `{"pattern":"^amq.topic$","definition":{"federation-upstream":"u"}}`},
	} {
		if err := s.api().Put("/api/"+x[0], []byte(fill.Replace(x[1]))); err != nil {
			t.Errorf("%s: %v", x[0], err)
		}
	}
}

// plantInBackups stores the keys of an S3 store. The store passes the check of a new destination,
// which writes one object, and then repeats the keys in its errors.
func plantInBackups(t *testing.T, s *server) {
	memory := s3mem.New()
	succeeds(t, memory.CreateBucket("backups"))
	working := gofakes3.New(memory).Server()
	var probe atomic.Value
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPut || probe.CompareAndSwap(nil, r.URL.Path) || probe.Load() == r.URL.Path {
			working.ServeHTTP(w, r)
			return
		}
		http.Error(w, "<Error><Code>Odd</Code><Message>bad "+marker+"access, "+marker+"s3</Message></Error>", http.StatusBadRequest)
	}))
	t.Cleanup(store.Close)
	plan := api.DefaultBackupPlan()
	plan.To = "s3://backups/" + marker + "prefix"
	plan.Unencrypted = true
	plan.S3 = api.BackupStore{Endpoint: store.URL, Region: "us-east-1", AccessKey: marker + "access", SecretKey: marker + "s3"}
	succeeds(t, s.api().Put("/api/backup", plan))
}

// plantByAMQP sends secrets in messages, in client properties and in requests that fail.
func plantByAMQP(t *testing.T, s *server) {
	conn, err := amqp.DialConfig(s.amqp, amqp.Config{Properties: amqp.Table{
		"connection_name": marker + "name", "product": marker + "product", marker: marker, "x-session-id": marker + "session",
		"x-session-expiry": 999999,
	}})
	succeeds(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	for _, m := range []amqp.Publishing{
		{MessageId: marker + "id", Headers: amqp.Table{marker: marker, "traceparent": marker}},
		{}, {UserId: marker + "user"}, {Expiration: marker + "expiration"}, {Headers: amqp.Table{"CC": marker + "cc"}},
	} {
		ch, err := conn.Channel()
		succeeds(t, err)
		m.Body = []byte(marker + "body")
		succeeds(t, ch.Publish("", "q", false, false, m))
		_, _ = ch.Consume("q", marker+"tag", false, false, false, false, amqp.Table{"a": marker}) // fails after an invalid message
	}
	other, err := amqp10.Dial(t.Context(), s.amqp, &amqp10.ConnOptions{
		ContainerID: marker + "container",
		Properties:  map[string]any{"a": marker},
	})
	succeeds(t, err)
	defer other.Close()
	session, err := other.NewSession(t.Context(), nil)
	succeeds(t, err)
	sender, err := session.NewSender(t.Context(), "/queues/q", &amqp10.SenderOptions{Name: marker + "link"})
	succeeds(t, err)
	succeeds(t, sender.Send(t.Context(), amqp10.NewMessage([]byte(marker+"body")), nil))
	_, _ = session.NewSender(t.Context(), "/"+marker+"address", nil)
}

// plantByLogins makes logins fail, and sends a secret in place of each port's protocol.
func plantByLogins(t *testing.T, s *server, ports ...string) {
	broker := strings.Trim(strings.TrimPrefix(s.amqp, "amqp://guest:guest@"), "/")
	token := "eyJhbGciOiJIUzI1NiJ9." + base64.RawURLEncoding.EncodeToString([]byte(`{"sub":"`+marker+`"}`)) + "." + marker
	var logins sync.WaitGroup
	for _, login := range []string{"app:" + marker + "wrong", marker + "swapped:app", "app:" + token, token + ":x"} {
		logins.Go(func() { _, _ = amqp.Dial("amqp://" + login + "@" + broker) })
		logins.Go(func() { _, _ = amqp10.Dial(t.Context(), "amqp://"+login+"@"+broker, nil) })
		logins.Go(func() { _, _ = (&adminclient.Client{URL: s.admin, User: login}).Get("/api/overview") })
	}
	logins.Wait()
	peer := s.cmd.Args[slices.Index(s.cmd.Args, "--peer")+1]
	request := "GET /link/v1/" + marker + " HTTP/1.0\r\nAuthorization: Bearer " + marker + "\r\nCookie: a=" + marker + "\r\n\r\n"
	for _, address := range append(ports, broker, peer, strings.TrimPrefix(s.admin, "http://")) {
		for _, text := range []string{strings.Repeat(marker, 9), "AMQP\x00\x00\x09\x01" + marker + marker, request} {
			conn, err := net.Dial("tcp", address)
			succeeds(t, err)
			_, err = io.WriteString(conn, text)
			succeeds(t, errors.Join(err, conn.Close()))
		}
	}
}

// plantInEveryRoute sends each route of the admin API a secret in its query and in an invalid body.
func plantInEveryRoute(t *testing.T, s *server) {
	routes, err := os.ReadFile("../internal/testing/tidy/testdata/routes.txt")
	succeeds(t, err)
	client := s.api()
	for line := range strings.Lines(string(routes)) {
		f := strings.Fields(line)
		if path := strings.ReplaceAll(f[0], "{}", "none"); f[1] != http.MethodDelete {
			_, _ = client.Ask(t.Context(), f[1], path+"?token="+marker, []byte(`{"password":"`+marker+`",`+marker))
		}
	}
	_, _ = client.Get("/api/auth/hash_password/" + marker)
}
