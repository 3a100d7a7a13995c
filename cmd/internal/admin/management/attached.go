package management

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
)

// SessionRef names a session of a group.
type SessionRef struct {
	Group   uint64 `json:"group"`
	Session uint64 `json:"session"`
}

// Attached asks a node which of the sessions are attached to it.
func Attached(ctx context.Context, peers *peer.Router, node uint64, sessions []SessionRef) ([]bool, error) {
	return attachedMethod.Call(ctx, peers, node, attachedRequest{Sessions: sessions})
}

// attachedHere says of each of the sessions whether it is attached to this node.
func (c *Cluster) attachedHere(sessions []SessionRef) []bool {
	here := make([]bool, len(sessions))
	for i, s := range sessions {
		here[i] = c.broker.Attached(s.Group, s.Session)
	}
	return here
}
