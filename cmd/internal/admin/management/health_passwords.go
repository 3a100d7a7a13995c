package management

import (
	"slices"
	"strings"
	"sync"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/session/auth"
)

const wellKnownUser = "guest" // also that user's default password

// wellKnownPasswords are the defaults of images and charts, and the usual choices of tutorials.
var wellKnownPasswords = strings.Fields("guest bitnami admin password rabbitmq rabbit changeme secret pass 123456 admin123")

// guessesMax bounds the slow hashes that one health assessment verifies.
const guessesMax = 4

// passwordAudit tries the well-known passwords on administrators, a few at a time.
type passwordAudit struct {
	mu     sync.Mutex
	guest  guesses
	byName map[string]guesses
}

// guesses is the progress of the audit of one password.
type guesses struct {
	hash  string
	tried int
	found bool
}

// try verifies up to limit further passwords, and returns the rest of the limit.
func (g *guesses) try(u auth.User, passwords []string, limit int) int {
	if g.hash != u.PasswordHash {
		*g = guesses{hash: u.PasswordHash}
	}
	for ; limit > 0 && !g.found && g.tried < len(passwords); limit-- {
		g.found = auth.Verify(u.PasswordHash, u.Algorithm, passwords[g.tried])
		g.tried++
	}
	return limit
}

// hasGuest reports whether the user guest has its default password. It returns false if guest is
// the only user and restricted to the node's host, as in a trial installation.
func (h *Health) hasGuest() bool {
	u, there := h.o.Accounts.Registry().User(wellKnownUser)
	if !there || (u.LoopbackOnly && h.o.Accounts.Registry().Count() < 2) {
		return false
	}
	a := &h.passwords
	a.mu.Lock()
	defer a.mu.Unlock()
	a.guest.try(u, []string{wellKnownUser}, 1)
	return a.guest.found
}

// weakAdministrators counts the administrators who can log in from other hosts with a well-known
// password or their own name. The log names them; the status must not, because other users read it.
func (h *Health) weakAdministrators() (weak int) {
	open := func(l api.Listener) bool {
		return l.Protocol != ProtocolClustering && !platform.IsLoopback(l.IPAddress)
	}
	if !slices.ContainsFunc(h.o.Node.Listeners(), open) {
		return 0
	}
	a := &h.passwords
	a.mu.Lock()
	defer a.mu.Unlock()
	earlier := a.byName
	a.byName = map[string]guesses{}
	limit := guessesMax
	for u := range h.o.Accounts.Registry().Users() {
		if u.LoopbackOnly || !slices.Contains(u.Tags, api.TagAdministrator) || (u.PasswordHash == a.guest.hash && a.guest.found) {
			continue
		}
		g := earlier[u.Name]
		limit = g.try(u, append([]string{u.Name}, wellKnownPasswords...), limit)
		a.byName[u.Name] = g
		if g.found {
			weak++
		}
		if g.found && !earlier[u.Name].found {
			h.o.Logger.Warn("an administrator has a well-known password", "user", u.Name)
		}
	}
	return weak
}
