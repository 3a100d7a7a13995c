package session

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/ticket"
)

func TestATicketNamesItsOwnSessionAndUser(t *testing.T) {
	x := Exact{ID: "id", Name: "name", Secret: "secret", Role: ticket.Link, session: &Session{vhost: "v", user: "u", connection: "c"}}
	want := ticket.Ticket{Vhost: "v", User: "u", Name: "name", Session: "id", Secret: "secret", Role: ticket.Link}
	if got, ok := ticket.Parse(x.Ticket()); !ok || got != want {
		t.Errorf("the ticket is %+v", got)
	}
}
