package v091

import (
	"slices"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/ticket"
)

// withoutTicket separates a ticket from a client's properties, because listings show those.
func withoutTicket(properties message.Table) (rest message.Table, text string) {
	value, _ := properties.Get(exact.PropertyTicket)
	text, _ = value.(string)
	return slices.DeleteFunc(properties, func(f message.Field) bool { return f.Key == exact.PropertyTicket }), text
}

// loginByTicket returns neither a user nor an error if the client must log in as usual.
func (r *receiver) loginByTicket(mechanism string) (user string, err error) {
	if r.client.ticket != "" {
		user, err = r.world.LoginByTicket(r.client.ticket, mechanism)
	}
	if user == "" {
		r.client.ticket = ""
	}
	return user, err
}

// confineToTicket lets a client that has logged in by a ticket resume only the ticket's session, or open
// that of one of its links. Otherwise the ticket would outlive a change of the password as a second password.
func (r *receiver) confineToTicket(vhost string) *fault {
	if r.client.ticket == "" {
		return nil
	}
	t, _ := ticket.Parse(r.client.ticket) // the login has checked it
	r.client.ticket = ""
	g := r.greeting
	resumes := g != nil && g.Resumes && g.Number != 0 && g.Session == t.Session && g.Name == t.Name
	opensLink := g != nil && !g.Resumes && !g.Anonymous && r.tunnel != nil && r.tunnel.Part != "" &&
		t.Role == ticket.Container(r.tunnel.Container)
	if (!resumes && !opensLink) || vhost != t.Vhost {
		return refuse(core.CodeNotAllowed, 0, "a ticket can only resume its own session")
	}
	if opensLink {
		g.role = ticket.Link
		return nil
	}
	g.role = t.Role
	g.HasAllInput = false
	return nil
}
