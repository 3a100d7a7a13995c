package rejoin

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// A node with a new volume has a new key, which its cluster pins. If the other nodes leave that cluster first,
// no offer can reach the node. The rejoined nodes therefore exchange keys with it on the peer port.

// keyQuestion is a rejoined node's inquiry to a member that has not arrived. The answer is an api.PairNode.
type keyQuestion struct {
	Node    uint64   `json:"late_node"`
	Formers []string `json:"former_clusters"` // of this site
	Pair    api.Pair `json:"pair"`
	// Offer is set instead of Formers and Pair by summon.
	Offer *offer `json:"offer,omitempty"`
}

// exchangeKeys sends both sites' keys to a late node, and pins that node's key.
func (s *Service) exchangeKeys(ctx context.Context, id uint64) error {
	ctx, cancel := context.WithTimeout(ctx, lateInterval)
	defer cancel()
	q := keyQuestion{Node: id, Pair: s.o.Keys.Pair(), Formers: s.joined.formers()}
	text, _ := json.Marshal(q) // the type has nothing that can fail
	text, err := s.groups.Node().Inquire(ctx, s.joined.Plan.Members[id], text)
	if err != nil {
		return err
	}
	var late api.PairNode
	if err := json.Unmarshal(text, &late); err != nil || late.ID != id {
		return err
	}
	return s.o.Keys.Pin(late)
}

// Answer responds to an inquiry on the peer port. It returns nil unless the caller has left this node's
// cluster in a rejoin, and that cluster has no leader any more.
func (s *Service) Answer(text []byte) []byte {
	var q keyQuestion
	if json.Unmarshal(text, &q) != nil || q.Node != s.groups.Self() || !s.running.Load() {
		return nil
	}
	if q.Offer != nil {
		s.summoned(*q.Offer)
		return []byte("{}")
	}
	if own := s.o.Dir.Identity().ClusterID; own == "" || !slices.Contains(q.Formers, own) || !s.leaderless() {
		return nil
	}
	self, err := s.o.Introduce(q.Pair)
	if err != nil {
		s.log.Warn("this node has missed its site's rejoin, and cannot take the pair's keys", "error", err)
		return nil
	}
	text, _ = json.Marshal(self) // the type has nothing that can fail
	return text
}
