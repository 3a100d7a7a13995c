package groups

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/replication"
)

// Codec returns the functions with which replication builds entries without knowing their format.
func Codec() replication.Codec {
	return replication.Codec{
		AppendHeader:    entry.AppendHeader,
		AppendBatch:     entry.AppendBatch,
		AppendBatchHead: entry.AppendBatchHead,
		NodeUp: func(group, node, nonce uint64) []byte {
			return withFloor(group, &entry.NodeUp{Node: node, Nonce: nonce})
		},
		NodeDown: func(node, incarnation uint64) []byte {
			return entry.Append(nil, &entry.NodeDown{Node: node, Incarnation: incarnation})
		},
		LeaderUp: func(node, term uint64) []byte { return entry.Append(nil, &entry.LeaderUp{Node: node, Term: term}) },
		Hash:     entry.Hash,
		Tick:     func() []byte { return entry.Append(nil, &entry.Tick{}) },

		AppendRelaxedHeader: entry.AppendRelaxedHeader,
		IsRelaxed:           entry.IsRelaxed,
		PossibleLoss:        func() []byte { return entry.Append(nil, entry.PossibleLoss()) },
	}
}

// withFloor encodes a command, and then a rise to feature.Floor. A node submits nothing before it has registered, and
// its registration has this rise, so no client is served at a lower level. The rise comes second, because it derives a
// new deployment's id from the nonces of the registered nodes.
func withFloor(group uint64, cmd entry.Command) []byte {
	commands := entry.Append(entry.Append(nil, cmd), &entry.LevelRaise{Level: feature.Floor})
	if group != System { // replication proposes each Tick when it is due, so a data group can watch for stalls
		commands = entry.Append(commands, &entry.WatchStalls{})
	}
	return commands
}

// encodeLocal encodes a command about the cluster itself. A fenced group ignores the rise in a registration, so a command
// that lifts a fence repeats it. Otherwise the group would serve at the level at which it was fenced.
func encodeLocal(group uint64, cmd entry.Command) []byte {
	if k := cmd.Kind(); k == entry.KindLinkRevive || k == entry.KindLinkFenceCancel {
		return withFloor(group, cmd)
	}
	return entry.Append(nil, cmd)
}
