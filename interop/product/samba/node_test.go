//go:build interop

package samba

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"os"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type node struct{ *harness.Node }

func startNode(t *testing.T, args ...string) node {
	return node{harness.Start(t, harness.Options{Args: append(args, "--groups=1")}).Node(1)}
}

func (n node) setRules(t *testing.T, rules ...string) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		return n.Put(ctx, "/api/global-parameters/ldap", `{"value":{`+strings.Join(rules, ",")+`}}`)
	})
}

// expect checks that the node's explanation of a login contains the texts.
func (n node) expect(t *testing.T, user, secret string, texts ...string) {
	t.Helper()
	question, err := json.Marshal(map[string]string{"username": user, "password": secret})
	must(t, err)
	var answer []byte
	harness.Eventually(t, func(ctx context.Context) (err error) {
		answer, err = n.Do(ctx, "POST", "/api/auth/explain", bytes.NewReader(question))
		if bytes.Contains(answer, []byte("no answer within")) {
			return errors.New(string(answer))
		}
		return err
	})
	for _, text := range texts {
		if !bytes.Contains(answer, []byte(text)) {
			t.Errorf("%s: no %s in %.1500s", user, text, answer)
		}
	}
}

// dial connects a user with the properties.
func (n node) dial(t *testing.T, user string, properties amqp.Table) (c *amqp.Connection) {
	t.Helper()
	config := amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: password}}, Properties: properties}
	harness.Eventually(t, func(context.Context) (err error) {
		c, err = amqp.DialConfig("amqp://"+n.AMQP, config)
		return err
	})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// browse logs a user in to the web UI. The result waits until the cookie gets a status.
func (n node) browse(t *testing.T, user string) (awaitStatus func(int)) {
	t.Helper()
	jar, err := cookiejar.New(nil)
	must(t, err)
	call := func(method, path, body string, want int) {
		t.Helper()
		harness.Eventually(t, func(ctx context.Context) error {
			r, err := http.NewRequestWithContext(ctx, method, "http://"+n.Admin+path, strings.NewReader(body))
			must(t, err)
			r.Header.Set("Understudy-Page", "1")
			answer, err := (&http.Client{Jar: jar}).Do(r)
			must(t, err)
			must(t, answer.Body.Close())
			if answer.StatusCode != want {
				return fmt.Errorf("%s of %s: status %d, want %d", path, user, answer.StatusCode, want)
			}
			return nil
		})
	}
	call("POST", "/api/login", fmt.Sprintf(`{"username":%q,"password":%q}`, user, password), http.StatusOK)
	return func(status int) { call("GET", "/api/whoami", "", status) }
}
