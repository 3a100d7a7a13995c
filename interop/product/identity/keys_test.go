package identity

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/oidc"
)

func awaitText(t *testing.T, n *harness.Node, path, text string) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		answer, err := n.Do(ctx, "GET", path, nil)
		if err == nil && !strings.Contains(string(answer), text) {
			err = fmt.Errorf("%s lacks %s: %.2000s", path, text, answer)
		}
		return err
	})
}

// awaitKeys waits until a node has fetched its provider's keys.
func awaitKeys(t *testing.T, n *harness.Node) {
	t.Helper()
	awaitText(t, n, "/metrics", `understudy_oauth_key_fetches_total{result="succeeded"} 1`)
}

// inParallel calls do for 0 to count-1, with at most atOnce concurrent calls, and returns the first
// errors.
func inParallel(count, atOnce int, do func(i int) error) error {
	var next, failed atomic.Int32
	var all sync.WaitGroup
	errs := make([]error, 3)
	for range atOnce {
		all.Go(func() {
			for i := int(next.Add(1)) - 1; i < count; i = int(next.Add(1)) - 1 {
				if err := do(i); err != nil {
					if n := int(failed.Add(1)); n <= len(errs) {
						errs[n-1] = fmt.Errorf("number %d: %w", i, err)
					}
				}
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

func TestKeysRotateAndUnknownKeyIDsCauseOneFetchANode(t *testing.T) {
	t.Parallel()
	app := oidc.Client{ID: "app", Secret: "secret", Scope: everything, Seconds: 3600}
	provider := oidc.Start(t, oidc.Options{Clients: []oidc.Client{app}})
	nodes := harness.Start(t, harness.Options{Nodes: 3, Direct: true, Args: []string{"--groups", "1"}}).Members()
	setRules(t, nodes[0], provider.Rules())
	token := func() string { return must(provider.Token(t.Context(), app)) }
	first := token()
	for _, n := range nodes {
		harness.Eventually(t, func(context.Context) error {
			if out, err := understudy(t, n, first, "auth", "explain"); err != nil {
				return errors.New(out)
			}
			return nil
		})
	}
	old := connect(t, nodes[1], "", first, nil)

	// The provider signs with each new key as soon as it publishes it.
	keys := []oidc.Key{provider.Key()}
	for _, id := range []string{"second", "third"} {
		keys = append([]oidc.Key{oidc.NewKey(id)}, keys...)
		provider.Publish(keys...)
		tokens := []string{token(), first}
		logins := func() error {
			return inParallel(60, 30, func(i int) error {
				conn, err := dialAs(nodes[i%3].AMQP, "/", "", tokens[i%2], nil)
				if err == nil {
					_ = conn.Close()
				}
				return err
			})
		}
		began := time.Now()
		if err := logins(); err != nil && !*long && time.Since(began) > 3*time.Second { // a login waits only this long for the provider
			t.Logf("the host is too busy for the first round: %v", err)
			harness.Eventually(t, func(context.Context) error { return logins() })
		} else {
			check(t, err)
		}
	}
	current := connect(t, nodes[2], "", token(), nil)

	unknown := func(i int) string { return withHeader(first, fmt.Sprintf(`{"alg":"RS256","kid":"unknown-%d"}`, i)) }
	provider.Publish(keys[0])
	before, began := provider.Fetches(), time.Now()
	check(t, inParallel(1000, 100, func(i int) error {
		if status, text := bearer(nodes[i%2*2].Admin, unknown(i), "GET", "/api/whoami", ""); status != http.StatusUnauthorized {
			return fmt.Errorf("%d %s", status, text)
		}
		return nil
	}))
	fetches := provider.Fetches() - before
	allowed := 2 * (1 + int(time.Since(began)/(10*time.Second)))
	t.Logf("two nodes fetched %d times", fetches)
	if fetches < 1 || fetches > allowed {
		t.Errorf("two nodes fetched %d times, want at most %d", fetches, allowed)
	}
	old.closes(t, amqp.ConnectionForced, "signing key was withdrawn") // this client's node learns of the withdrawal by replication
	check(t, current.Qos(1, 0, false))
	connect(t, nodes[0], "", token(), nil)
}

func TestSessionsResumeOnAPromotedStandbyWithTheProviderDown(t *testing.T) {
	t.Parallel()
	const sessions = 1000
	provider := oidc.Start(t, oidc.Options{})
	provider.Publish(ownKey, provider.Key())
	pair := harness.NewPair(t, harness.PairOptions{Args: []string{"--groups", "1"}})
	check(t, pair.StartSource())
	primary, standby := pair.Source.Node(1), pair.Standby.Node(1)
	setRules(t, primary, provider.Rules())
	awaitKeys(t, primary)
	connect(t, primary, "guest", "guest", nil).fill(t, "q", 0, sessions)

	held := make([]string, sessions)
	attach := func(n *harness.Node, expect string) error {
		return inParallel(sessions, 50, func(i int) error {
			token := provider.Sign(oidc.Claims{"sub": fmt.Sprint("user", i%10), "scope": everything})
			conn, err := dialAs(n.AMQP, "/", "", token, amqp.Table{
				"x-session-id":     fmt.Sprint(i),
				"x-session-expiry": 600,
				"x-session-expect": expect,
			})
			if err != nil {
				return err
			}
			ch, err := conn.Channel()
			if err != nil {
				return err
			}
			d, _, err := ch.Get("q", false)
			if err != nil || expect == "new" {
				held[i] = d.MessageId
				return err
			}
			if d.MessageId != held[i] {
				return fmt.Errorf("it held message %q, and gets %q", held[i], d.MessageId)
			}
			return errors.Join(d.Ack(false), conn.Close())
		})
	}
	check(t, attach(primary, "new"))

	// The standby never hears from the provider, and is restarted before its promotion.
	provider.Set(oidc.Down)
	check(t, errors.Join(primary.Put(t.Context(), "/api/users/user0", `{"password":"secret","tags":""}`),
		primary.Put(t.Context(), "/api/permissions/%2F/user0", `{"configure":".*","write":".*","read":".*"}`),
		pair.StartStandby(t.Context()), pair.WaitCaughtUp(harness.Timeout)))
	awaitText(t, standby, "/api/problems", "login-backend-silent")
	pair.Source.KillAll()
	standby.Kill9()
	provider.Set(oidc.Silent)
	check(t, standby.Start())
	harness.Eventually(t, func(ctx context.Context) error {
		_, err := standby.Promote(ctx, "promote")
		return err
	})
	awaitText(t, standby, "/health/active", "")

	conn, err := dialAs(standby.AMQP, "/", "user0", "secret", amqp.Table{"x-session-id": "0", "x-session-expect": "resume"})
	if err == nil { // the refusal of a session follows open-ok
		_, err = conn.Channel()
	}
	if err == nil {
		t.Error("the local user0 resumes the session of the token's user0")
	}
	began := time.Now()
	check(t, attach(standby, "resume"))
	within(t, "1,000 resumes", time.Since(began), 5*time.Second)
	holds(t, standby, "q", 0, 0)
}

func TestTheLostTailRecognisesThePublishesOfATokenUser(t *testing.T) {
	t.Parallel()
	pair := harness.StartPair(t, harness.PairOptions{Args: []string{"--groups", "1"}})
	old, next := pair.Source.Node(1), pair.Standby.Node(1)
	setRules(t, old, ownRules())
	token := ownToken("guest", everything)
	session := amqp.Table{"x-session-id": "s", "x-session-dedup": "message-id"}
	c := connect(t, old, "", token, session)
	c.fill(t, "q", 0, 0)
	check(t, pair.WaitCaughtUp(harness.Timeout))
	harness.Eventually(t, func(context.Context) error {
		if images, _ := filepath.Glob(filepath.Join(old.Data, "images", "*", "MANIFEST*")); images == nil {
			return errors.New("the primary has no image of its store")
		}
		return nil
	})
	pair.CutLinks()
	c.fill(t, "q", 0, 2)
	old.Kill9()
	_, err := next.Promote(t.Context(), "promote")
	check(t, err)
	connect(t, next, "", token, session).fill(t, "q", 0, 1)
	connect(t, next, "guest", "guest", session).fill(t, "q", 1, 2) // the local namesake uses the other id
	out, err := understudy(t, next, "", "standby", "lost-tail", "--data", old.Data, "--amqp-url", next.URL())
	if yes, no := strings.Index(out, `"surviving":"yes"`), strings.Index(out, `"surviving":"no"`); err != nil || yes < 0 || no < yes {
		t.Errorf("want message 0 to survive, and not message 1: %v\n%s", err, out)
	}
}
