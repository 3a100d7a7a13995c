package login

import (
	"bytes"
	"net"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/ticket"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// Ticket authenticates the resume of an exact session. stubOf returns the session's stub, or "" if there is no such
// session. Both results are nil if the client must log in as usual.
func (s *Service) Ticket(text string, peer net.Addr, stubOf func(ticket.Ticket) (string, error)) (*auth.Identity, error) {
	t, ok := ticket.Parse(text)
	if !ok {
		return nil, nil
	}
	stored, err := "", s.undecided()
	if err == nil {
		stored, err = stubOf(t)
	}
	if err != nil { // the password may be outdated, and its refusal would end the connection
		return nil, &session.Error{Code: core.CodeConnectionForced, Text: err.Error()}
	}
	stub, ok := t.Match(stored)
	var who *auth.Identity
	switch {
	case !ok, stub.Backend == identity.OAuthName: // only the newest token says when its login ends
		return nil, nil
	case stub.Backend != "":
		who, err = s.o.Identities.Restore(stub.Backend, stub.Record)
	case len(stub.Record) > 0 && !bytes.Equal(stub.Record, s.o.Accounts.Registry().UserID(t.User)):
		return nil, nil // the ticket of a deleted user must not log in a new user of that name
	case s.o.Identities.Uses(identity.LocalName):
		who, err = s.o.Users.Certified(t.User, peer)
	}
	if err != nil || who == nil {
		return nil, nil
	}
	s.recordLogin(Credentials{Peer: peer}, who, "ticket of a resumed session")
	return who, nil
}
