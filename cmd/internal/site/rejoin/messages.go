package rejoin

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
)

// route is the link port's route for requests to rejoin as a standby.
const route = "/link/v1/rejoin"

// plan describes the standby cluster that a former primary becomes.
type plan struct {
	Standby string            `json:"standby"`           // its new cluster id
	First   uint64            `json:"first"`             // the node that rewinds; the others join it
	Members map[uint64]string `json:"members"`           // peer addresses by node id
	Proxies []uint64          `json:"proxies,omitempty"` // the members that are proxies
	Balance bool              `json:"balance,omitempty"` // replicas are placed automatically
	Attempt int               `json:"attempt"`           // counts replaced plans
}

// offer is the promoted cluster's request to a node of its former primary. The zero offer only asks
// for the node's cluster id.
type offer struct {
	Former     string            `json:"former,omitempty"`
	Primary    string            `json:"primary,omitempty"`
	Generation entry.Generation  `json:"generation,omitzero"`
	Sources    []string          `json:"sources,omitempty"` // the promoted cluster's link addresses
	Cuts       map[uint64]uint64 `json:"cuts,omitempty"`    // the last replicated entry, by group
	Plan       *plan             `json:"plan,omitempty"`    // set if the node is to carry it out now
	Links      []string          `json:"links,omitempty"`   // the former primary's link addresses

	// Positions are the Cuts with their terms and rolling hashes.
	Positions []wire.Position `json:"positions,omitempty"`
	// Pair is the sender's Options.Pair, if it was revived.
	Pair string `json:"pair,omitempty"`
	// Lossless means that the promoted cluster has every message that the former primary confirmed.
	Lossless bool `json:"lossless,omitempty"`
	// Revived means that the sender was revived after the loss of Former, and that an operator has asked
	// it to fence Former and make it a standby.
	Revived bool `json:"revived,omitempty"`
	// Heartbeat is the only field set when the new standby's first node reports its progress to the
	// primary.
	Heartbeat *heartbeat `json:"heartbeat,omitempty"`
	// Unasked means that the site has made the plan itself, to follow a new primary.
	Unasked bool `json:"unasked,omitempty"`
	// Replayed is set if Former was a standby. It is that standby's primary, in whose log the Cuts are.
	Replayed string `json:"replayed,omitempty"`
	// Deployment and Others, the link addresses of the other sites, serve to find a successor of Primary.
	Deployment string   `json:"deployment,omitempty"`
	Others     []string `json:"others,omitempty"`
	// LateGroups is the rejoined cluster's number of data groups. It is set only when that cluster
	// calls one of its own nodes that has missed the rejoin.
	LateGroups int `json:"late_groups,omitempty"`
	// Earlier lists the site's former clusters. It is set in a request to a node that has missed the
	// rejoin, and in the copy that a node saves.
	Earlier []predecessor `json:"earlier,omitempty"`
}

// reply is a node's response to a request to rejoin as a standby.
type reply struct {
	Node    uint64 `json:"node"`
	Cluster string `json:"cluster"`
	Former  string `json:"former,omitempty"` // the cluster from which the node has rejoined
	Undone  bool   `json:"undone,omitempty"` // an operator has undone the node's last rejoin
	// Willing means that the node would agree to rejoin. Otherwise Blocked may name an obstacle that
	// needs an operator.
	Willing bool   `json:"willing,omitempty"`
	Blocked string `json:"blocked,omitempty"`
	Rival   bool   `json:"rival,omitempty"` // the obstacle is that one of the clusters was revived
	Fenced  bool   `json:"fenced,omitempty"`
	Applied uint64 `json:"applied,omitempty"` // the sum of the applied indexes of the node's replicas
	// Members and Links are the peer and link addresses of the node's cluster.
	Members map[uint64]string `json:"members,omitempty"`
	Links   []string          `json:"links,omitempty"`
	Proxies []uint64          `json:"proxies,omitempty"` // the members that are proxies
	Balance bool              `json:"balance,omitempty"`
	// Voters are the voters of every group, if the node is ready. Complete means that no node remains
	// to be added to the new standby.
	Voters   int  `json:"voters,omitempty"`
	Complete bool `json:"complete,omitempty"`
	// A node that has rejoined reports the former primary's number of data groups, and the groups of
	// which it has exported the unreplicated messages as a voter, each with the size of its quorum.
	FormerGroups int            `json:"former_groups,omitempty"`
	Examined     map[uint64]int `json:"examined,omitempty"`
}

// recordFile is the file in which a node saves the last rejoin request that it has accepted.
const recordFile = "rejoin.json"

// record is the last rejoin request that a node has accepted, as saved in recordFile.
type record struct {
	offer
	Node   uint64 `json:"node"`
	Groups int    `json:"groups"` // data groups
	// Left is the cluster that the node has left: the former primary, or the standby of an abandoned
	// attempt to rejoin.
	Left string `json:"left"`
	// Configured means that the primary's addresses came from --link-source, so that later changes of
	// that flag take effect.
	Configured bool `json:"configured,omitempty"`
	// FormerGroups is the former primary's number of data groups, and Quorums has the size of the
	// quorum of each group in which this node was a voter.
	FormerGroups int            `json:"former_groups,omitempty"`
	Quorums      map[uint64]int `json:"quorums,omitempty"`
	// Undone is the cluster whose data an operator has put back. The plan is not carried out any more.
	Undone string `json:"undone,omitempty"`
}

// examined returns the quorum size of each group whose unreplicated messages the node has exported.
func (r *record) examined(dir *datadir.Dir) map[uint64]int {
	var ids []uint64
	text, _ := dir.ReadFile(filepath.Join(formerDir, r.Former, exportedFile)) // the export may have failed
	_ = json.Unmarshal(text, &ids)
	quorums := maps.Clone(r.Quorums)
	maps.DeleteFunc(quorums, func(g uint64, _ int) bool { return !slices.Contains(ids, g) })
	return quorums
}

// readRecord returns the last rejoin request that the node has accepted, or nil if there is none.
func readRecord(dir *datadir.Dir) (*record, error) {
	b, err := dir.ReadFile(recordFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	r := new(record)
	if err == nil {
		err = errors.Join(jsontext.Explain(json.Unmarshal(b, r)), r.check())
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w; replace this node with an empty --data", dir.Path(recordFile), err)
	}
	return r, nil
}

// check validates a saved rejoin request, because its cluster ids become file names.
func (r *record) check() error {
	if r.Plan == nil || r.Plan.Members[r.Node] == "" || r.Plan.Members[r.Plan.First] == "" || len(r.Sources) == 0 {
		return fmt.Errorf("the plan does not list node %d, its first node or the primary", r.Node)
	}
	for _, id := range []string{r.Former, r.Left, r.Plan.Standby, cmp.Or(r.Undone, r.Former)} {
		if uuid.Validate(id) != nil {
			return fmt.Errorf("%q is not a cluster id", id)
		}
	}
	return nil
}

func (r *record) write(dir *datadir.Dir) error {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return dir.Replace(recordFile, append(b, '\n'))
}

// HasPlan reports whether a node has ever accepted a rejoin. Its directory may be empty in the middle of one.
func HasPlan(dir *datadir.Dir) (bool, error) { return dir.Has(recordFile) }

// ForgetPlan removes the record of a node's last rejoin, before its data is given up.
func ForgetPlan(dir *datadir.Dir) error {
	if has, err := HasPlan(dir); !has {
		return err
	}
	return dir.Remove(recordFile)
}
