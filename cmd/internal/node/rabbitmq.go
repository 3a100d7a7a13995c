package node

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/session/auth"
)

// checkRabbitMQ refuses a first start if RabbitMQ's configuration has blockers, and otherwise logs
// the keys that are not applied. A node that has data always starts.
func (n *Node) checkRabbitMQ() error {
	if err := n.cfg.RabbitMQ.Refusal(); err != nil && n.dir.Fresh() {
		return err
	}
	if t := n.cfg.RabbitMQ.Translated; t != nil && len(t.Ignored) > 0 {
		n.log.Info("these settings of RabbitMQ have no effect here", "keys", strings.Join(t.Ignored, " "))
	}
	for _, f := range n.cfg.RabbitMQ.Findings() {
		n.log.Warn("a part of the RabbitMQ deployment is not honoured", "key", f.Subject(), "remedy", f.Remedy)
	}
	for _, f := range n.cfg.RabbitMQ.Overridden() {
		n.log.Warn("a blocker is ignored", "key", f.Subject(), "consequence", f.Consequence())
	}
	return nil
}

// warnOfOpenGuest logs if RabbitMQ's configuration lets anybody log in as guest.
func (n *Node) warnOfOpenGuest() {
	const guest = "guest"
	if n.cfg.RabbitMQ.Translated == nil {
		return
	}
	if u, ok := n.accounts.Registry().User(guest); ok && !u.LoopbackOnly && auth.Verify(u.PasswordHash, u.Algorithm, guest) {
		n.log.Warn("the user guest is open to the network with its public password: change the password, or set UNDERSTUDY_LOOPBACK_USERS=guest")
	}
}

// certificateLogin returns the function for logins with EXTERNAL, or nil if RabbitMQ would not
// offer that mechanism.
func (n *Node) certificateLogin() func(*x509.Certificate, net.Addr) (string, error) {
	if t := n.cfg.RabbitMQ.Translated; t != nil && !t.External {
		return nil
	}
	return n.logins.Certificate
}

// restrictTLS applies the TLS versions and the depth of RabbitMQ's configuration to a listener.
// setting names the listener's certificate, and server is nil or comes from certs.Server.
func restrictTLS(rabbitMQ config.Switch, setting string, server *tls.Config) {
	t := rabbitMQ.Translated
	if t == nil || server == nil {
		return
	}
	current := server.GetConfigForClient
	server.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := current(hello)
		if err != nil {
			return nil, err
		}
		if slices.Contains(t.OnlyTLS13, setting) {
			c.MinVersion = tls.VersionTLS13
		}
		if t.ChainLength > 0 {
			c.VerifyConnection = func(s tls.ConnectionState) error { return checkChainLength(s.VerifiedChains, t.ChainLength) }
		}
		return c, nil
	}
}

// checkChainLength refuses a client certificate whose chains all have more than length
// certificates.
func checkChainLength(chains [][]*x509.Certificate, length int) error {
	if len(chains) == 0 || slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool { return len(chain) <= length }) {
		return nil
	}
	return errors.New("the client's certificate has more intermediate CAs than ssl_options.depth allows")
}

// firstUserTags returns the tags of a new cluster's first user.
func (n *Node) firstUserTags() string {
	if t := n.cfg.RabbitMQ.Translated; t != nil && t.UserTags != nil {
		return *t.UserTags
	}
	return api.TagAdministrator
}

func translatedSource(list string, entries any) []definitions.Source {
	return []definitions.Source{{Name: "RabbitMQ's configuration", Text: jsontext.Marshal(map[string]any{list: entries})}}
}

// translatedParameters returns the global parameters of RabbitMQ's configuration as definitions.
func (l *loader) translatedParameters() []definitions.Source {
	t := l.cfg.RabbitMQ.Translated
	if t == nil || t.Parameters == nil || l.plan.Inherits {
		return nil
	}
	return translatedSource("global_parameters", t.Parameters)
}

// translatedVhosts returns the further vhosts of the default user as definitions, at a first start.
func (l *loader) translatedVhosts() []definitions.Source {
	t := l.cfg.RabbitMQ.Translated
	if t == nil || t.UserVhosts == nil || !l.dir.Fresh() || l.plan.Inherits {
		return nil
	}
	var vhosts []map[string]string
	var permissions []api.Permission
	for _, name := range t.UserVhosts {
		vhosts = append(vhosts, map[string]string{"name": name})
		permissions = append(permissions, api.Permission{User: l.cfg.DefaultUser, Vhost: name, Configure: ".*", Write: ".*", Read: ".*"})
	}
	return append(translatedSource("vhosts", vhosts), translatedSource("permissions", permissions)...)
}

// translatedPermissions returns default_permissions as definitions, at a first start.
func (l *loader) translatedPermissions() []definitions.Source {
	t := l.cfg.RabbitMQ.Translated
	if t == nil || t.UserPermissions == nil || !l.dir.Fresh() || l.plan.Inherits {
		return nil
	}
	p := *t.UserPermissions
	p.User = l.cfg.DefaultUser
	p.Vhost = l.cfg.DefaultVhost
	return translatedSource("permissions", []api.Permission{p})
}

// replacesSingleRabbitMQ reports whether this is the first start of a single node with RabbitMQ's
// configuration.
func (l *loader) replacesSingleRabbitMQ() bool {
	single := len(l.plan.Members) == 1 && (l.plan.Discovery == nil || l.plan.Discovery.Size == 1)
	return l.cfg.RabbitMQ.Translated != nil && single && !l.plan.Inherits && l.dir.Fresh()
}

// firstClass returns the placement rule that gives the confirmed class to the replacement of a single
// RabbitMQ node, unless the definitions have rules of their own.
func (l *loader) firstClass(d *definitions.File) []definitions.Source {
	isRules := func(p api.GlobalParameter) bool { return p.Name == placement.Parameter }
	if !l.replacesSingleRabbitMQ() || slices.ContainsFunc(d.GlobalParameters, isRules) {
		return nil
	}
	l.log.Info("this node replaces a single RabbitMQ node, so it uses the durability class confirmed: "+
		"confirms wait for the disk, and deliveries do not",
		"to_sync_everything", "rabbitmqctl clear_global_parameter "+safetext.ShellWord(placement.Parameter))
	rules := jsontext.Marshal(map[string]any{"default": map[string]string{"sync": placement.SyncConfirmed}})
	return translatedSource("global_parameters", []api.GlobalParameter{{Name: placement.Parameter, Value: rules}})
}

// onlyDefinedUsers reports whether RabbitMQ's configuration loads definitions, in which case
// RabbitMQ creates no default user.
func (l *loader) onlyDefinedUsers() bool {
	t := l.cfg.RabbitMQ.Translated
	return t != nil && t.OnlyDefinedUsers
}

// keepToDefinitions takes from the first user all access that the definitions do not give it.
func (n *Node) keepToDefinitions(ctx context.Context, d *definitions.File) error {
	user := n.cfg.DefaultUser
	vhost := n.cfg.DefaultVhost
	granted := slices.ContainsFunc(d.Permissions, func(p api.Permission) bool { return p.User == user && p.Vhost == vhost })
	switch defined, _ := n.loader.administratorIn(d); {
	case !hasUser(n.groups, user):
	case defined && !granted && n.accounts.MayEnter(user, vhost):
		return n.accounts.ClearPermission(ctx, loadedBy, user, vhost)
	case !defined && len(d.Users) > 0:
		return n.accounts.DeleteUser(ctx, loadedBy, user)
	case !defined && n.lockedFirstUser():
		n.log.Warn("the definitions have no users, so guest cannot log in, as in RabbitMQ: add users, or set RABBITMQ_DEFAULT_PASS")
	}
	return nil
}

// lockedFirstUser reports whether the first user must not get the public password. A cluster needs
// a user even where RabbitMQ would create none.
func (n *Node) lockedFirstUser() bool {
	return n.loader.onlyDefinedUsers() && n.cfg.DefaultPass == "" && n.cfg.DefaultPassFile == "" && n.plan.Join == nil
}
