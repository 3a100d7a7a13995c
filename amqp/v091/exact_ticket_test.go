package v091

import (
	"testing"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/internal/ticket"
)

func TestATicketOpensOnlyTheLinksOfItsConnection(t *testing.T) {
	own, link := ticket.Container("worker"), exact.Tunnel{Container: "worker", Part: "jobs"}
	for name, c := range map[string]struct {
		role, vhost string
		tunnel      exact.Tunnel
		anonymous   bool
	}{
		"its link":          {own, "/", link, false},
		"another vhost":     {own, "other", link, false},
		"another container": {ticket.Container("other"), "/", link, false},
		"a connection":      {own, "/", exact.Tunnel{Container: "worker"}, false},
		"no name":           {own, "/", link, true},
		"a link's ticket":   {ticket.Link, "/", link, false},
		"a plain ticket":    {"", "/", link, false},
	} {
		r := &receiver{greeting: new(greeting), tunnel: &tunnelInput{Tunnel: c.tunnel}}
		r.greeting.Anonymous = c.anonymous
		r.client.ticket = ticket.Ticket{Vhost: "/", Session: "s", Secret: "secret", Role: c.role}.Encode()
		if refusal := r.confineToTicket(c.vhost); (refusal == nil) != (name == "its link") {
			t.Errorf("%s: %v", name, refusal)
		}
	}
}
