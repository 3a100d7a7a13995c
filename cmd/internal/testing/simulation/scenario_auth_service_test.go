package simulation

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestAHangingAuthenticationServiceStallsNoConnectedClient(t *testing.T) {
	Run(t, 1, func(w *World) {
		var response atomic.Value // "" makes the service hang
		response.Store("allow")
		w.Serve("auth", ":80", http.HandlerFunc(func(to http.ResponseWriter, r *http.Request) {
			_ = r.ParseForm() // the server notices a closed connection only after the body
			text := response.Load().(string)
			if text == "" {
				<-r.Context().Done()
			} else if r.FormValue("username") == user {
				text = "deny"
			}
			_, _ = io.WriteString(to, text)
		}))
		s := w.AddSite("a", 1)
		n := s.Nodes[0]
		n.Config.AuthBackends = "http,local"
		n.Config.AuthHTTPUserPath = "http://auth/user"
		n.Config.AuthHTTPVhostPath = "http://auth/vhost"
		n.Config.AuthHTTPResourcePath = "http://auth/resource"
		s.Start()
		w.AwaitReady()
		connect := func() (scriptedClient, error) {
			dial := func(network, address string) (net.Conn, error) {
				return w.Clients.DialContext(context.Background(), network, address)
			}
			conn, err := amqp.DialConfig("amqp://ann:secret@"+n.Name+amqpPort, amqp.Config{Dial: dial})
			if err != nil {
				return scriptedClient{}, err
			}
			w.Cleanup(func() { hangUp(conn) })
			ch, err := conn.Channel()
			w.Must("open a channel", err)
			return scriptedClient{ch, conn, w}, ch.Confirm(false)
		}
		running, err := connect()
		w.Must("log in", err)
		waiting, err := connect()
		w.Must("log in", err)
		reader, err := connect()
		w.Must("log in", err)
		revoked := reader.NotifyClose(make(chan *amqp.Error, 1))
		running.declare("quorum", "work")
		running.store("work", "before")
		deliveries := reader.subscribe("work", true)
		nextFrom(w, "a delivery", deliveries)
		time.Sleep(time.Minute) // the connection's permissions are due for renewal

		response.Store("")
		time.Sleep(2 * time.Minute) // the checks of the consumer fail meanwhile
		if _, err := connect(); err == nil {
			w.Errorf("a login has succeeded without the service")
		}
		const cause = "did not respond within 5s"
		closed := waiting.NotifyClose(make(chan *amqp.Error, 1))
		waiting.send("work", "unchecked")
		begun := time.Now()
		n.mustSubmit(http.MethodPut, "/api/users/other", `{"password_hash":"","tags":""}`) // rechecks all sessions
		for _, c := range []scriptedClient{running, n.openClient("")} {
			c.store("work", "during")
			nextFrom(w, "a delivery", deliveries)
		}
		w.wantWithin("the work of other clients", time.Since(begun), time.Second)
		if err := nextFrom(w, "a refusal", closed); !strings.Contains(err.Reason, cause) {
			w.Errorf("the refusal has no cause: %v", err)
		}
		n.awaitText("/api/status", cause)

		response.Store("allow")
		_, err = connect()
		w.Must("log in after the outage", err)
		response.Store("deny")
		running.store("work", "after")
		time.Sleep(time.Minute)
		if err := nextFrom(w, "the end of the consumer", revoked); err.Code != amqp.AccessRefused {
			w.Errorf("a revoked consumer gets: %v", err)
		}
		closed = running.NotifyClose(make(chan *amqp.Error, 1))
		running.send("work", "revoked")
		if err := nextFrom(w, "a refusal", closed); err.Code != amqp.AccessRefused {
			w.Errorf("after a revocation: %v", err)
		}
		n.awaitText("/metrics", `_up{backend="http"} 1`)
	})
}
