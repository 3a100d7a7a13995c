package management

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
)

// countTimeout is how long a node may take to count its files.
const countTimeout = 8 * time.Second

// Encryption is this node's encryption at rest.
type Encryption interface {
	Encrypts() bool
	// Status counts the files, and Last returns the latest count.
	Status() api.NodeEncryption
	Last() api.NodeEncryption
	BeginRewrite() api.NodeEncryption
}

// Encryption returns the state of every member's files.
func (c *Cluster) Encryption(ctx context.Context) api.Encryption {
	return c.askEncryption(ctx, encryptionMethod)
}

// BeginRewrite starts the rewrite of outdated files on every member that answers.
func (c *Cluster) BeginRewrite(ctx context.Context, by string) api.Encryption {
	c.Record(ctx, audit.Event{Event: "encryption_rewrite", By: by, Outcome: audit.Started})
	return c.askEncryption(ctx, rewriteMethod)
}

// askEncryption calls m on every member. Members that do not respond are listed as unknown, so that
// an operator does not discard a key that they still need.
func (c *Cluster) askEncryption(ctx context.Context, m peer.Method[peer.None, api.NodeEncryption]) (all api.Encryption) {
	ids := slices.Compact(slices.Sorted(slices.Values(append(c.groups.Members(), c.groups.Self()))))
	running := c.groups.Running()
	asked := slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return id != c.groups.Self() && !slices.Contains(running, id) })
	responses, failed := m.CallAll(ctx, c.groups.Peers(), asked, peer.None{})
	for _, id := range ids {
		n, answered := responses[id]
		if !answered {
			n = api.NodeEncryption{Node: api.NodeName(id), State: api.EncryptionUnknown, Keys: []api.EncryptionKey{}}
			n.Error = cmp.Or(failed[id], errors.New("it is not running")).Error()
		}
		all.Nodes = append(all.Nodes, n)
	}
	return all
}
