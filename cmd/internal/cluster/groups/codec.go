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
		NodeUp:          func(node, nonce uint64) []byte { return entry.Append(nil, &entry.NodeUp{Node: node, Nonce: nonce}) },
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

// RaiseLevel encodes the commands that raise a group's feature level. A data group also begins to watch for
// stalls as soon as it can, because replication proposes each Tick when it is due.
func RaiseLevel(group, level uint64) []byte {
	commands := entry.Append(nil, &entry.LevelRaise{Level: uint8(level)})
	if group != System && feature.FairTimers.In(level) {
		commands = entry.Append(commands, &entry.WatchStalls{})
	}
	return commands
}
