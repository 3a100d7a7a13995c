package management

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/internal/panics"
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
	return c.askEncryption(ctx, "encryption")
}

// BeginRewrite starts the rewrite of outdated files on every member that answers.
func (c *Cluster) BeginRewrite(ctx context.Context, by string) api.Encryption {
	c.Record(ctx, by, "encryption_rewrite")
	return c.askEncryption(ctx, "encryption-rewrite")
}

// askEncryption lists members that do not answer too: their keys must not be taken for unneeded.
func (c *Cluster) askEncryption(ctx context.Context, want string) api.Encryption {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	system := c.groups.Status(groups.System)
	running := c.running()
	ids := slices.Concat(system.Voters, system.Learners, []uint64{c.cfg.NodeID})
	slices.Sort(ids)
	ids = slices.Compact(ids)
	nodes := make([]api.NodeEncryption, len(ids))
	var wait sync.WaitGroup
	for i, id := range ids {
		nodes[i] = api.NodeEncryption{
			Node:  api.NodeName(id),
			State: api.EncryptionUnknown,
			Keys:  []api.EncryptionKey{},
			Error: "it is not running",
		}
		if id != c.cfg.NodeID && !slices.Contains(running, id) {
			continue
		}
		wait.Go(func() {
			defer panics.Recover(c.log, panics.Request, nil)
			if n, err := askNode[api.NodeEncryption](ctx, c, id, question{Want: want}); err == nil {
				nodes[i] = n
			} else {
				nodes[i].Error = err.Error()
			}
		})
	}
	wait.Wait()
	return api.Encryption{Nodes: nodes}
}
