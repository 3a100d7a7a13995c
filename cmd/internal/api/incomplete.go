package api

import (
	"errors"
	"slices"
	"strings"
)

// ErrFilling begins the reason with which a node fails its probes until it has its cluster's data.
var ErrFilling = errors.New("the node does not have its cluster's data yet")

// IsFilling reports whether a node's answer gives ErrFilling as its reason.
func IsFilling(err error) bool {
	return err != nil && strings.Contains(err.Error(), ErrFilling.Error())
}

// IncompleteReplica is a node's replica that does not count as a copy of its Raft group.
type IncompleteReplica struct {
	Group   uint64 `json:"group"`
	Reason  string `json:"reason"`
	Blocked bool   `json:"blocked,omitempty"` // it has no vote, and cannot catch up
}

// FindIncomplete returns a group's entry in a list, or nil if its replica is complete.
func FindIncomplete(list []IncompleteReplica, group uint64) *IncompleteReplica {
	if i := slices.IndexFunc(list, func(r IncompleteReplica) bool { return r.Group == group }); i >= 0 {
		return &list[i]
	}
	return nil
}
