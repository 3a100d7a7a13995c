package node

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/httpauth"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/ldap"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/signin"
	"github.com/understudy-mq/understudy/cmd/internal/access/login"
	"github.com/understudy-mq/understudy/cmd/internal/admin/weblogin"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/trail"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/session/auth"
)

// openAudit opens the audit log.
func (n *Node) openAudit() (err error) {
	n.audit, err = audit.Open(n.cfg.Data, audit.Options{FS: n.dir.FS(), Logger: n.log})
	if err == nil {
		n.onClose(n.audit.Close)
	}
	if err == nil && n.departed {
		n.audit.Keep(audit.Event{Event: "cluster_left", Text: "to join: " + cmp.Or(n.joinAt, "as configured")})
	}
	return err
}

// openTrail makes the changes in the audit log travel with the data.
func (n *Node) openTrail() error {
	n.trail = trail.New(trail.Options{
		Groups: n.groups, Log: n.audit, CallPrimary: n.site.CallPrimary,
		Origin: func() (node, site string) { return n.Name(), n.o.Live.Now().SiteName },
	})
	return nil
}

// checkLDAP returns an error if the files of the LDAP settings cannot be used.
func (n *Node) checkLDAP() error {
	n.ldap = n.cfg.LDAP()
	_, err := ldap.New(identity.Host{Logger: n.log}, n.ldap)
	return err
}

// prepareAuthHTTP creates the backend for an HTTP authentication service, if the node uses one.
func (n *Node) prepareAuthHTTP() (err error) {
	if settings, used := n.cfg.AuthHTTP(); used {
		n.authHTTP, err = httpauth.New(settings, n.o.host(), n.log)
	}
	return err
}

// accessChanged applies a change of users, login rules or vhosts to the tasks and the sessions.
func (n *Node) accessChanged() {
	n.groups.Changes().Notify()
	awaitBriefly(n.log, n.broker.Reauthorize)
}

// reauthorizeWait bounds the time for which a change waits until all sessions are checked. New
// rules take half a minute for 5,000 distinct tokens of the largest size. Further changes, such as
// the deletion of a user, must not wait for that.
const reauthorizeWait = 2 * time.Second

// awaitBriefly runs a check of all sessions, and returns when it ends or after reauthorizeWait.
func awaitBriefly(log *slog.Logger, check func()) {
	done := make(chan struct{})
	go func() {
		defer panics.Recover(log, panics.Task, nil)
		defer close(done)
		check()
	}()
	select {
	case <-done:
	case <-time.After(reauthorizeWait):
	}
}

func (n *Node) newAccounts() *accounts.Service {
	return accounts.New(accounts.Options{
		Hashing:  n.cfg.HashAlgorithm(),
		Loopback: n.cfg.LoopbackUsers(),
		View:     n.groups.System().State.View,
		Submit:   n.groups.System().Submit,
		ReadOnly: n.groups.ReadOnly,
		Audit:    n.audit.Keep,
		Events:   n.reports.Hub,
		OwnsBridges: func(ctx context.Context, user string) bool {
			return n.management.OwnsBridges(ctx, user) // openManagement creates it
		},
	})
}

// openLogins creates the login backends, and the service that all entrances use.
func (n *Node) openLogins() error {
	host := identity.Host{Local: n.accounts.Registry().User, Connected: n.broker.External, Changed: n.accessChanged, Logger: n.log}
	directory, err := ldap.New(host, n.ldap)
	if err != nil {
		return err
	}
	users := auth.New(auth.Options{Users: n.accounts.Registry(), Former: n.accounts.FormerPassword})
	n.identities = identity.New(identity.Options{
		Host: host, Users: users, Keys: keyStore{n.accounts, n.groups}, Directory: directory,
		HTTP: n.authHTTP, Order: n.cfg.AuthOrder(), Loopback: n.cfg.LoopbackUsers(),
	})
	n.signIn = signin.New(n.identities.OAuth())
	n.webLogins = weblogin.New(weblogin.Options{
		Groups:     n.groups,
		Accounts:   n.accounts,
		Identities: n.identities,
		Renewer:    n.signIn,
		Logger:     n.log,
	})
	n.logins = login.New(login.Options{
		Users: users, Identities: n.identities, Logger: n.log,
		Accounts: n.accounts, CertificateName: n.cfg.TLSLoginFrom, DefaultUser: n.cfg.DefaultUser, Standby: n.groups.IsStandby,
		Audit: n.audit.Note,
		Stale: func() error {
			if n.groups.Registered(groups.System) || n.groups.IsStandby() || n.site.JustPromoted() {
				return nil // users do not change during a promotion
			}
			return standby.ErrUnregistered
		},
	})
	return nil
}

// keyStore replicates the keys of OAuth 2 providers through the system group.
type keyStore struct {
	*accounts.Service
	groups *groups.Set
}

func (k keyStore) Leads() bool { return k.groups.Leads(groups.System) }

// denied records a refused operation of a client in the audit log.
func (n *Node) denied(user, principal, vhost, text string) {
	n.audit.Note(audit.Event{Event: "denied", User: user, Principal: principal, Vhost: vhost, Text: text})
}
