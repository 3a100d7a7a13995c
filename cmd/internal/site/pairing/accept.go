package pairing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
)

// NoCopyRemedy tells the operator of a new standby that waits for its primary how to get a service
// without that primary.
const NoCopyRemedy = "If every node of the primary is permanently lost or empty, " +
	"this node has no copy to promote, so start from a backup: understudy restore"

const (
	redeemPause = 500 * time.Millisecond
	waitLogged  = 15 * time.Second // the time between log lines with the same reason
)

// Accept redeems the invitation in --pair-file for an empty node, and returns the standby's cluster. It waits while the
// primary is unreachable, and calls waiting with the reason. The member with the lowest id is to add the others.
func Accept(ctx context.Context, port *Port, plan *startup.Plan, log *slog.Logger, waiting func(reason string)) (api.Cluster, error) {
	k, file := port.keys, port.cfg.PairFile
	v, err := readInvitation(port.host, file)
	switch {
	case k.hasRedeemed(v, err) && k.StandbyID() != "": // a start was interrupted after the redemption
	case err != nil:
		return api.Cluster{}, err
	default:
		if err := redeemAt(ctx, port, v, plan.Node, plan.Members, log, waiting); err != nil {
			return api.Cluster{}, fmt.Errorf("--pair-file %s: %w", file, err)
		}
		log.Info("paired with the primary", "primary", v.Cluster, "addresses", strings.Join(k.Sources(), ","))
	}
	return api.Cluster{ID: k.StandbyID(), Groups: k.now.Load().Groups}, nil
}

// hasRedeemed reports whether the keys come from an invitation. Its file may be gone by now, which unreadable then says.
func (k *Keyring) hasRedeemed(v invitation, unreadable error) bool {
	return k.Paired() && (unreadable != nil || v.id() == k.Pair().Other.Invitation)
}

// WarnOfUnusedInvitation logs if a node with data has a new invitation in --pair-file.
func (p *Port) WarnOfUnusedInvitation(log *slog.Logger) {
	if !p.keys.hasRedeemed(readInvitation(p.host, p.cfg.PairFile)) {
		log.Warn("--pair-file is ignored because the node has data; to pair anew, empty the data directories of all nodes of this site")
	}
}

// AcceptAlone redeems an invitation for a new standby whose only first member is this node. The node must be empty.
func AcceptAlone(ctx context.Context, host platform.Host, dir *datadir.Dir, cfg config.Config, text string, log *slog.Logger) error {
	k, err := OpenFor(dir, &cfg)
	if err != nil {
		return err
	}
	v, err := parseInvitation(text)
	if err != nil {
		return err
	}
	port := NewPort(host, k, &cfg)
	defer port.Close()
	ctx, cancel := context.WithTimeout(ctx, 4*callTimeout) // the primary may have changed since
	defer cancel()
	return redeemAt(ctx, port, v, cfg.NodeID, map[uint64]string{cfg.NodeID: cfg.Peer}, log, func(string) {})
}

// redeemAt presents the invitation to the primary's nodes until one accepts or refuses it.
func redeemAt(
	ctx context.Context, port *Port, v invitation, node uint64, members map[uint64]string, log *slog.Logger, waiting func(string),
) error {
	k := port.keys
	address, err := port.open()
	if err != nil {
		return err
	}
	// This node's key and the standby's cluster id are saved first, so that a retry sends the same
	// request.
	err = k.update(func(s *stored) {
		if s.Cluster == "" {
			s.Cluster = uuid.NewString()
		}
	})
	if err != nil {
		return err
	}
	q := redemption{
		Secret:  v.Secret,
		Node:    node,
		Address: address,
		Members: slices.Sorted(maps.Keys(members)),
		Cluster: k.StandbyID(),
	}
	var reason string
	var logged time.Time
	for {
		w, err := ask(ctx, port, v, q)
		switch {
		case err == nil:
			return k.update(func(s *stored) { s.welcomed(w, v, q, members) })
		case errors.As(err, new(refusal)):
			return err
		case ctx.Err() != nil:
			return fmt.Errorf("stopped before the primary had accepted the invitation: %w", err)
		case time.Now().UnixMilli() > v.Expires:
			return fmt.Errorf("%w (the last attempt: %w)", expired(v.Expires), err)
		case err.Error() != reason || time.Since(logged) > waitLogged:
			reason, logged = err.Error(), time.Now()
			log.Info("waiting for the primary to accept the invitation", "reason", reason)
			waiting("the node waits for the primary to accept its invitation: " + reason + ". " + NoCopyRemedy)
		}
		task.Sleep(ctx, redeemPause)
	}
}

// ask presents the invitation to the primary's nodes that it lists, at most once to each.
func ask(ctx context.Context, port *Port, v invitation, q redemption) (w welcome, err error) {
	client := newClient(port.host, port.keys.clientTLSFor(func() []api.PairNode { return v.Nodes }))
	defer client.CloseIdleConnections()
	var reasons []string
	all, foreign := addresses(v.Nodes), 0
	for _, address := range all {
		err := call(ctx, client, address, pathRedeem, q, &w)
		if err == nil || errors.As(err, new(refusal)) {
			return w, err
		}
		if errors.Is(err, ErrUnpinned) {
			foreign++
		}
		reasons = append(reasons, address+": "+err.Error())
	}
	if foreign == len(all) {
		return w, refuse("the invitation is from cluster %s, but another cluster answers at %s: %s",
			v.Cluster, strings.Join(all, ", "), inviteAgain)
	}
	return w, errors.New(strings.Join(reasons, "; "))
}

func (s *stored) welcomed(w welcome, v invitation, q redemption, members map[uint64]string) {
	s.Cluster = w.Cluster
	s.Groups = w.Groups
	s.Pending = nil
	s.Pair = api.Pair{Nodes: w.Standby, Other: api.PairSite{Epoch: 1, Invitation: v.id(), Nodes: w.Primary}, Follows: true}
	if q.Node == q.Members[0] {
		s.Pending = maps.Clone(members)
		delete(s.Pending, q.Node)
	}
}

func expired(at int64) error {
	return refuse("the invitation expired at %s: %s", time.UnixMilli(at).UTC().Format(time.RFC3339), inviteAgain)
}
