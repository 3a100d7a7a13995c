package node

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/audit"
	"github.com/understudy-mq/understudy/cmd/internal/certs"
	"github.com/understudy-mq/understudy/cmd/internal/groups"
	"github.com/understudy-mq/understudy/cmd/internal/standby"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// attempts counts logins since the node's start, by protocol. What could not be judged is none.
type attempts struct{ amqp091, http tally }

type tally struct{ succeeded, failed atomic.Uint64 }

func (t *tally) note(refusal error) {
	if refusal != nil {
		t.failed.Add(1)
	} else {
		t.succeeded.Add(1)
	}
}

func (t *tally) row(protocol string) api.LoginAttempts {
	failed, succeeded := t.failed.Load(), t.succeeded.Load()
	return api.LoginAttempts{Protocol: protocol, All: failed + succeeded, Failed: failed, Succeeded: succeeded}
}

func (n *Node) ownAttempts() []api.LoginAttempts {
	return []api.LoginAttempts{n.attempts.amqp091.row("amqp091"), n.attempts.http.row("http")}
}

// openAudit opens the record of logins, denials and changes.
func (n *Node) openAudit() error {
	log, err := audit.Open(n.cfg.Data, audit.Options{FS: n.dir.FS(), Logger: n.log})
	n.audit = log
	return err
}

// clientLogin judges AMQP clients, and takes note.
func (n *Node) clientLogin(user, password string, peer net.Addr) (string, error) {
	if at, ok := peer.(insider); ok {
		return n.entering(user, "within the process", peer, func() (*auth.Identity, error) { return n.insiderLogin(at, user, password) })
	}
	return n.entering(user, "", peer, func() (*auth.Identity, error) { return n.logins.Authenticate(user, password, peer) })
}

// certifiedLogin judges AMQP clients that show a certificate and ask for EXTERNAL, and takes note.
func (n *Node) certifiedLogin(cert *x509.Certificate, peer net.Addr) (string, error) {
	user := n.certified(certs.UsersOf(cert, n.cfg.TLSLoginFrom))
	how := "certificate " + cert.SerialNumber.Text(16)
	return n.entering(user, how, peer, func() (*auth.Identity, error) { return n.logins.Certified(user, peer) })
}

// certified answers the first of a certificate's names that is a user's; where none is, the first, and "" for a certificate without.
func (n *Node) certified(names []string) string {
	for _, name := range names {
		if _, known := n.accounts.Registry().User(name); known {
			return name
		}
	}
	return append(names, "")[0]
}

// entering judges an AMQP client and takes note, unless nobody can be judged now.
func (n *Node) entering(user, how string, peer net.Addr, authenticate func() (*auth.Identity, error)) (string, error) {
	if err := n.undecided(); err != nil {
		return "", &session.Error{Code: core.CodeConnectionForced, Text: err.Error()}
	}
	name, err := amqp.NameOf(n.accounts.Authenticate(authenticate))
	n.noteLogin(user, how, peer, err)
	return name, err
}

// undecided says why nobody's login can be judged here now, nil if it can: a standby does not know its source's users yet, or
// the node does not hear what is changed. While it is being promoted nothing is.
func (n *Node) undecided() error {
	if n.noUsersYet() {
		n.accounts.Refresh() // what is known of users is a moment old
	}
	if n.noUsersYet() {
		return errors.New(standby.Reason)
	}
	if !n.groups.Registered(groups.System) && !n.groups.IsStandby() && !n.site.JustPromoted() {
		return standby.ErrUnregistered
	}
	return nil
}

func (n *Node) noteLogin(user, how string, peer net.Addr, refusal error) {
	n.attempts.amqp091.note(refusal)
	e := audit.Event{Event: "login", User: user, Peer: peerText(peer), Text: how}
	if refusal != nil {
		e.Event, e.Text = "login_refused", refusal.Error()
	}
	n.audit.Note(e)
}

// denied takes note of what a client was not allowed.
func (n *Node) denied(user, vhost, text string) {
	n.audit.Note(audit.Event{Event: "denied", User: user, Vhost: vhost, Text: text})
}

// nobody may look at a standby from its own machine until its source's users have come.
func (n *Node) nobody(peer net.Addr) (api.Whoami, bool) {
	at, ok := peer.(*net.TCPAddr)
	if !ok || !at.IP.IsLoopback() || !n.noUsersYet() {
		return api.Whoami{}, false
	}
	return api.Whoami{Name: n.cfg.DefaultUser, Tags: api.Tags{api.TagAdministrator}}, true
}

// login judges callers of the admin API as AMQP clients are judged, but lets in whom it knows also while the node is cut off:
// that is when people want to look. Who is refused then, or before the node knows anybody, hears api.Unavailable.
func (n *Node) login(user, password string, peer net.Addr) (api.Whoami, error) {
	if who, ok := n.nobody(peer); ok {
		return who, nil
	}
	if n.accounts.Registry().Version() == 0 {
		return api.Whoami{}, api.Unavailable{Err: fmt.Errorf("users are not known yet: %w", cmp.Or(n.undecided(), errForming))}
	}
	who, err := n.accounts.Authenticate(func() (*auth.Identity, error) { return n.logins.Authenticate(user, password, peer) })
	if why := n.undecided(); err != nil && why != nil {
		return api.Whoami{}, api.Unavailable{Err: fmt.Errorf("%w, and by what it knew last the login is refused", why)}
	}
	n.attempts.http.note(err)
	if r := (*auth.Refusal)(nil); errors.As(err, &r) {
		n.audit.Note(audit.Event{Event: "login_refused", User: user, Peer: peerText(peer), Text: "admin API: " + r.Reason})
		return api.Whoami{}, errors.New(r.Reason) // for the log
	}
	if err != nil {
		return api.Whoami{}, err
	}
	return api.Whoami{Name: who.User, Tags: who.Tags}, nil
}

// peerText is a peer's address for people; it may have none.
func peerText(peer net.Addr) string {
	if peer == nil {
		return ""
	}
	return peer.String()
}

// noUsersYet says whether this is a standby to which its source's users have not come: it cannot judge passwords.
func (n *Node) noUsersYet() bool { return n.groups.IsStandby() && n.accounts.Registry().Version() == 0 }
