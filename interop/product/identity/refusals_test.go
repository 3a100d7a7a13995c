package identity

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/oidc"
)

// withHeader returns a token with another header, and so with an invalid signature.
func withHeader(token, header string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(header)) + token[strings.Index(token, "."):]
}

// leaks returns the files of a node that contain a text.
func leaks(t *testing.T, n *harness.Node, texts ...string) (files []string) {
	for _, root := range []string{n.Data, n.Log} {
		check(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			content, err := os.ReadFile(path)
			for _, text := range texts {
				if bytes.Contains(content, []byte(text)) {
					files = append(files, path)
				}
			}
			return err
		}))
	}
	return files
}

func TestBadTokensAreRefusedAndExplained(t *testing.T) {
	t.Parallel()
	n := nodeWith(t, ownRules(), "--log-level", "debug")
	watcher := connect(t, n, "guest", "guest", nil)
	watcher.fill(t, "events", 0, 0)
	check(t, watcher.QueueBind("events", "#", "amq.rabbitmq.event", false, nil)) // events then reach the Raft log as messages
	with := func(name string, value any) string {
		return ownKey.Sign(oidc.Claims{
			"iss":   ownIssuer,
			"sub":   "app",
			"scope": everything + " rabbitmq.tag:management openid",
			name:    value,
		})
	}
	good, large := with("x", 1), with("groups", strings.Repeat("g", 31_000))
	bad := [][2]string{
		{"audience", with("aud", "other")}, {"issuer", with("iss", "other")}, {"expiry", with("exp", 1)}, {"expiry", with("exp", "never")},
		{"start", with("nbf", time.Now().Add(time.Hour).Unix())}, {"user", with("sub", "line\nbreak")},
		{"algorithm", strings.TrimRight(withHeader(good, `{"alg":"none","kid":"own"}`),
			"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")},
		{"algorithm", oidc.Key{
			ID:        "own",
			Algorithm: jose.HS256,
			Private:   []byte(toJSON(ownKey.JWK())),
		}.Sign(oidc.Claims{"iss": ownIssuer})},
		{"signature", good[:strings.LastIndex(good, ".")] + large[strings.LastIndex(large, "."):]},
		{"key", withHeader(good, `{"alg":"ES256","kid":"other"}`)}, {"key", withHeader(good, `{"alg":"ES256","kid":"own","jwk":{}}`)},
		{"format", good[:60] + "." + good[60:]}, {"format", with("groups", strings.Repeat("g", 50_000))},
	}
	secrets := []string{good[len(good)-30:], large[len(large)-30:], strings.Split(good, ".")[1][:40]}
	var all sync.WaitGroup
	for _, c := range bad {
		secrets = append(secrets, c[1][len(c[1])-30:])
		all.Go(func() {
			_, err091 := dialAs(n.AMQP, "/", "", c[1], nil)
			_, err10 := dial10(t.Context(), n, c[1])
			status, text := bearer(n.Admin, c[1], "GET", "/api/whoami", "")
			if err091 == nil || err10 == nil || status != http.StatusUnauthorized || strings.Contains(text, c[0]) {
				t.Errorf("a token with a wrong %s: %v, %v, %d %s", c[0], err091, err10, status, text)
			}
			out, err := understudy(t, n, c[1]+"\n", "auth", "explain")
			if err == nil || !strings.Contains(out, "the login is refused: "+c[0]+": ") || strings.Contains(out, c[1][len(c[1])-30:]) {
				t.Errorf("auth explain does not name the %s: %v\n%s", c[0], err, out)
			}
		})
	}
	all.Go(func() { _, _ = dialAs(n.AMQP, "/", good, "the token as the user name", nil) })
	all.Wait()

	if len(large) < 40<<10 {
		t.Fatalf("the large token has %d bytes", len(large))
	}
	c := connect(t, n, "", large, amqp.Table{"x-session-id": "s"})
	check(t, c.conn.UpdateSecret(large, ""))
	c.fill(t, "q", 0, 1)
	other, err := dial10(t.Context(), n, large)
	check(t, err)
	refreshed, err := other.refresh(t.Context(), large)
	if status, text := bearer(n.Admin, large, "GET", "/api/whoami", ""); err != nil ||
		refreshed != "204" || !strings.Contains(text, `"is_internal_user":false`) {
		t.Errorf("the large token: %s %v, %d %s", refreshed, err, status, text)
	}

	out, err := understudy(t, n, `{"access_token":"`+good+`"}`, "auth", "explain", "--json")
	var e struct {
		Accepted bool
		Rights   []object
		Ignored  []struct{ Scope string } `json:"ignored_scopes"`
	}
	check(t, errors.Join(err, json.Unmarshal([]byte(out), &e)))
	if !e.Accepted ||
		len(e.Rights) != 3 || fmt.Sprint(e.Ignored) != "[{openid}]" {
		t.Errorf("auth explain --json: %s", out)
	}
	if status, _ := bearer(n.Admin, good, "POST", "/api/auth/explain", `{"password":"x"}`); status != http.StatusForbidden {
		t.Errorf("an explanation for a user who is no administrator: %d", status)
	}
	if out, _ := understudy(t, n, "", "audit", "--count", "1000"); !strings.Contains(out, "token refused: audience") ||
		!strings.Contains(out, "admin API: oauth2:own#app") {
		t.Errorf("the audit log lacks a reason or an owner:\n%s", out)
	}
	_, err = n.Terminate(t.Context())
	check(t, err)
	if len(leaks(t, n, "user.authentication.failure")) == 0 {
		t.Error("no event was stored")
	}
	if files := leaks(t, n, secrets...); files != nil {
		t.Errorf("tokens are in %q", files)
	}
}

func TestSymmetricKeysAreInNoListingOrEvent(t *testing.T) {
	t.Parallel()
	n := nodeWith(t, ownRules(), "--log-level", "debug")
	watcher := connect(t, n, "guest", "guest", nil)
	watcher.fill(t, "events", 0, 0)
	check(t, watcher.QueueBind("events", "parameter.*", "amq.rabbitmq.event", false, nil))
	setRules(t, n, `{"resource_server_id":"r","signing_keys":{"k":{"kty":"MAC","value":"`+macSecret+`"}}}`)
	event := receive(t, "the event", watcher.consume(t, "events"))
	shown, err := understudy(t, n, "", "auth", "show", "oauth2")
	check(t, err)
	listed := must(n.Do(t.Context(), "GET", "/api/global-parameters", nil))
	if all := fmt.Sprint(event.Headers, shown, string(listed), n.LogTail(1<<20)); strings.Contains(all, macSecret[:20]) ||
		!strings.Contains(shown, "[redacted]") {
		t.Errorf("the key is shown:\n%s", all)
	}
	if out, err := understudy(t, n, shown, "auth", "set", "oauth2", "-"); err == nil || !strings.Contains(out, "masked") {
		t.Errorf("the masked rules are set: %s", out)
	}
}
