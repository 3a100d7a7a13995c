package management

import (
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
)

// These methods ask a node for facts that only that node has, or act on its own clients.
var (
	nodeMethod        = peer.Method[peer.None, api.Node]{Name: "node"}
	connectionsMethod = peer.Method[connectionsRequest, []api.Connection]{Name: "connections"}
	attemptsMethod    = peer.Method[peer.None, []api.LoginAttempts]{Name: "attempts"}
	usersMethod       = peer.Method[peer.None, map[string]int]{Name: "users"}
	problemsMethod    = peer.Method[peer.None, []api.Problem]{Name: "problems"}
	healthMethod      = peer.Method[peer.None, *health.Report]{Name: "health"}
	shovelsMethod     = peer.Method[peer.None, []api.Shovel]{Name: "shovels"}
	linksMethod       = peer.Method[peer.None, []api.FederationLink]{Name: "federation-links"}
	streamGapsMethod  = peer.Method[peer.None, []streamGap]{Name: "lacking"}
	encryptionMethod  = peer.Method[peer.None, api.NodeEncryption]{Name: "encryption", Timeout: countTimeout}
	rewriteMethod     = peer.Method[peer.None, api.NodeEncryption]{Name: "encryption-rewrite", Timeout: countTimeout}
	historyMethod     = peer.Method[historyRequest, [][]float64]{Name: "history"}
	auditMethod       = peer.Method[auditRequest, []api.AuditLine]{Name: "audit"}
	forgetMethod      = peer.Method[forgetRequest, bool]{Name: "forget"}
	restartMethod     = peer.Method[restartRequest, bool]{Name: "restart-bridge"}
	closeMethod       = peer.Method[closeRequest, bool]{Name: "close"}
	closeUserMethod   = peer.Method[closeRequest, bool]{Name: "close-user"}
)

// servePeers registers this node's handlers of the methods.
func (c *Cluster) servePeers(r *peer.Router) {
	nodeMethod.Serve(r, withoutRequest(c.ownRow))
	connectionsMethod.Serve(r, c.ownConnections)
	attemptsMethod.Serve(r, withoutRequest(c.o.Logins.Attempts))
	usersMethod.Serve(r, withoutRequest(c.clients.Users))
	problemsMethod.Serve(r, func(peer.None) []api.Problem { return nil }) // no supported peer asks
	healthMethod.Serve(r, withoutRequest(c.Health.ownReport))
	shovelsMethod.Serve(r, withoutRequest(c.ownShovels))
	linksMethod.Serve(r, withoutRequest(c.ownFederationLinks))
	streamGapsMethod.Serve(r, withoutRequest(c.ownStreamGaps))
	encryptionMethod.Serve(r, withoutRequest(c.o.Encryption.Status))
	rewriteMethod.Serve(r, withoutRequest(c.o.Encryption.BeginRewrite))
	historyMethod.Serve(r, c.ownHistory)
	auditMethod.Serve(r, func(q auditRequest) []api.AuditLine { return c.ownAudit(q.Audit) })
	forgetMethod.Serve(r, func(q forgetRequest) bool { return c.o.Link.Forget(q.Name) })
	restartMethod.Serve(r, func(q restartRequest) bool { return c.o.Bridges.Restart(q.Vhost, q.Component, q.Name) })
	closeMethod.Serve(r, func(q closeRequest) bool { return c.clients.CloseConnection(q.Name, q.Reason) })
	closeUserMethod.Serve(r, c.closeOwnConnectionsOf)
}

func withoutRequest[T any](answer func() T) func(peer.None) T {
	return func(peer.None) T { return answer() }
}

type connectionsRequest struct {
	Name string `json:"name,omitempty"` // "" for all
}

type historyRequest struct {
	Name     string        `json:"name,omitempty"` // wholeCluster, or "" for the node's own history
	From     int64         `json:"from,omitempty"` // the time of the first sample, in Unix ms
	Interval time.Duration `json:"step,omitempty"` // the time between samples
}

type auditRequest struct {
	Audit *api.AuditAsk `json:"audit,omitempty"`
}

type forgetRequest struct {
	Name string `json:"name,omitempty"`
}

type restartRequest struct {
	Name      string `json:"name,omitempty"`
	Vhost     string `json:"vhost,omitempty"`
	Component string `json:"component,omitempty"`
}

type closeRequest struct {
	Name      string `json:"name,omitempty"` // the name of a connection or user
	Reason    string `json:"reason,omitempty"`
	Principal string `json:"principal,omitempty"` // selects one of several users with the same name
}
