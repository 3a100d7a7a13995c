package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"github.com/understudy-mq/understudy/internal/loadgen"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	tokenKey          = "a key of the benchmark, with more than 32 bytes"
	largestToken      = 64<<10 - 256 // the frame of a login has 64 KiB, with the client's properties
	largestScopeCount = 2048
)

// tokenRules returns the broker's OAuth 2 configuration. Each version differs in a way that has no
// effect.
func tokenRules(version int) string {
	return fmt.Sprintf(`{"value":{"resource_server_id":"r","scope_prefix":"","scope_aliases":{"unused%d":"tag:none"},
		"signing_keys":{"default":{"kty":"MAC","value":%q}}}}`, version, tokenKey)
}

// largeToken returns a token of the largest size with the most scopes. Only the last scope allows
// the queue that the connections read. Tokens of different teams have no scope in common but that.
func largeToken(t *testing.T, team, id int) string {
	scopes := make([]string, largestScopeCount)
	for i := range scopes {
		scopes[i] = fmt.Sprintf("read:*/*a%04d-%04d*", team, i)
	}
	scopes[len(scopes)-1] = "read:*/queue-*"
	claims := map[string]any{
		"aud":   "r",
		"sub":   fmt.Sprint("team", team),
		"jti":   fmt.Sprintf("%08d", id),
		"exp":   int64(1) << 32,
		"scope": scopes,
		"pad":   "",
	}
	unpadded, _ := json.Marshal(claims)
	const headerAndSignature = 70
	claims["pad"] = strings.Repeat("x", (largestToken-headerAndSignature)*3/4-len(unpadded))
	payload, _ := json.Marshal(claims)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(tokenKey)}, nil)
	must(t, err)
	signed, err := signer.Sign(payload)
	must(t, err)
	token, err := signed.CompactSerialize()
	must(t, err)
	return token
}

// go test ./interop/bench -run LargeTokens -count=1 -v -args -measure
//
// TestLargeTokensDelayNoOtherClient measures another client's confirms while 5,000 connections with
// the largest tokens are checked again. Without -measure it only shows that this can be measured.
func TestLargeTokensDelayNoOtherClient(t *testing.T) {
	connections := 10
	if *measuring {
		connections = 5000
	}
	common := []string{largeToken(t, 0, 0), largeToken(t, 0, 1)}
	for _, c := range []struct {
		name  string
		token func(connection, generation int) string
	}{
		{"equal tokens", func(_, generation int) string { return common[generation] }},
		{"equal scopes", func(i, generation int) string { return largeToken(t, 0, 2*i+generation) }},
		{"distinct scopes", func(i, generation int) string { return largeToken(t, i, generation) }},
	} {
		if wanted(c.name) {
			t.Run(c.name, func(t *testing.T) { measureTokens(t, connections, c.token) })
		}
	}
}

func measureTokens(t *testing.T, connections int, token func(connection, generation int) string) {
	node := harness.Start(t, harness.Options{Nodes: 1, Direct: true}).Running()[0]
	must(t, node.DeclareQueues(t.Context(), 2))
	must(t, harness.Await(time.Minute, func(ctx context.Context) error {
		return node.Put(ctx, "/api/global-parameters/oauth2", tokenRules(0))
	}))
	other, ch, err := loadgen.Dial(node.URL())
	must(t, err)
	defer other.Close()
	must(t, ch.Confirm(false))
	first, second := make([]string, connections), make([]string, connections)
	for i := range connections {
		first[i], second[i] = token(i, 0), token(i, 1)
	}
	holders := make([]*tokenHolder, connections)
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"logins", func() error {
			return forEach(connections, 64, func(i int) (err error) {
				holders[i], err = consumeWithToken(t, node, first[i])
				return err
			})
		}},
		{"a change of the rules", func() error { return node.Put(t.Context(), "/api/global-parameters/oauth2", tokenRules(1)) }},
		{"a refresh by each", func() error { return refreshAll(holders, second) }},
		{"a change of a user", func() error { return node.Put(t.Context(), "/api/users/unrelated", `{"password":"secret","tags":""}`) }},
	} {
		began, done := time.Now(), make(chan error, 1)
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			defer cancel()
			done <- step.do()
			if *measuring {
				awaitIdle(node)
			}
		}()
		confirms := publishSteadily(ctx, t, ch, 1)
		must(t, <-done)
		memory, _ := node.VmRSS() // known on Linux only
		if confirms != nil {
			t.Logf("%-22s %5.1f s, %4d MB, confirms: %s", step.name, time.Since(began).Seconds(), memory>>20, spread(confirms))
		}
	}
	for i, c := range holders {
		if c.IsClosed() {
			t.Fatalf("connection %d was closed", i)
		}
	}
}

// awaitIdle waits for background work that continues after a request has returned: until the node
// uses under a quarter of a core for a second, or for five minutes.
func awaitIdle(node *harness.Node) {
	for range 300 {
		before, _ := node.CPU()
		time.Sleep(time.Second)
		if after, _ := node.CPU(); after-before < time.Second/4 {
			return
		}
	}
}

// tokenHolder is a connection that consumes from a queue to which nobody publishes.
type tokenHolder struct {
	*amqp.Connection
	socket *watchedSocket
}

// watchedSocket signals each write that is large enough to carry an OAuth token.
type watchedSocket struct {
	net.Conn
	wrote chan struct{} // buffered
}

func (s *watchedSocket) Write(b []byte) (int, error) {
	n, err := s.Conn.Write(b)
	if len(b) > largestToken/2 {
		s.wrote <- struct{}{}
	}
	return n, err
}

func consumeWithToken(t *testing.T, node *harness.Node, token string) (*tokenHolder, error) {
	conn, err := net.Dial("tcp", node.AMQP)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = conn.Close() })
	h := &tokenHolder{socket: &watchedSocket{conn, make(chan struct{}, 1)}}
	login := amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Password: token}}, Vhost: "/", Heartbeat: time.Minute}
	if h.Connection, err = amqp.Open(h.socket, login); err != nil {
		return nil, err
	}
	<-h.socket.wrote
	ch, err := h.Channel()
	if err == nil {
		_, err = ch.Consume(harness.QueueName(1), "", true, false, false, false, nil)
	}
	return h, err
}

// refreshAll sends each connection's new token without waiting for any answer. It writes one after
// the other: thousands of runnable goroutines would delay the measuring client in this process.
func refreshAll(holders []*tokenHolder, tokens []string) error {
	var all errgroup.Group
	for i, h := range holders {
		returned := make(chan struct{})
		all.Go(func() error {
			defer close(returned)
			return h.UpdateSecret(tokens[i], "refresh")
		})
		select {
		case <-h.socket.wrote:
		case <-returned:
		}
	}
	return all.Wait()
}

// forEach calls do for 0 to n-1, with at most atOnce concurrent calls.
func forEach(n, atOnce int, do func(i int) error) error {
	var all errgroup.Group
	all.SetLimit(atOnce)
	for i := range n {
		all.Go(func() error { return do(i) })
	}
	return all.Wait()
}
