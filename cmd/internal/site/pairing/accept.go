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

// Accept prepares the start of a node. With --pair-file and an empty data directory it redeems the
// invitation, and waits while the primary is unreachable; waiting is called with the reason. It
// then adapts the port's settings: the member with the lowest id starts alone from an initial
// snapshot, and the others wait to be added, for which Accept returns their cluster.
func Accept(ctx context.Context, port *Port, log *slog.Logger, waiting func(reason string)) (join *api.Cluster, err error) {
	k, cfg := port.keys, port.cfg
	// No invitation is needed after a rejoin, which sets --link-source, or by a joining node, whose
	// cluster reports its key to the other site.
	if cfg.PairFile == "" || cfg.LinkSource != "" || (cfg.Join != "" && k.dir.Fresh()) {
		return nil, nil
	}
	v, err := readInvitation(port.host, cfg.PairFile)
	known := k.Paired() && (err != nil || v.id() == k.Pair().Other.Invitation)
	switch {
	case !k.dir.Fresh():
		return nil, restart(k, cfg, log, known)
	case known && k.StandbyID() != "": // a start was interrupted after the redemption
	case err != nil:
		return nil, err
	default:
		if err := redeemAt(ctx, port, v, log, waiting); err != nil {
			return nil, fmt.Errorf("--pair-file %s: %w", cfg.PairFile, err)
		}
		log.Info("paired with the primary", "primary", v.Cluster, "addresses", strings.Join(k.Sources(), ","))
	}
	if members, _ := cfg.Members(); slices.Min(slices.Collect(maps.Keys(members))) == cfg.NodeID {
		cfg.Cluster = alone(cfg)
		cfg.LinkSeed = cfg.NodeID
		return nil, nil
	}
	cfg.Cluster = ""
	return &api.Cluster{ID: k.StandbyID(), Groups: k.now.Load().Groups}, nil
}

// AcceptAlone redeems an invitation for a new standby whose only first member is this node. The node must be empty.
func AcceptAlone(ctx context.Context, host platform.Host, dir *datadir.Dir, cfg config.Config, text string, log *slog.Logger) error {
	k, err := Open(dir)
	if err != nil {
		return err
	}
	v, err := parseInvitation(text)
	if err != nil {
		return err
	}
	cfg.Cluster = alone(&cfg)
	port := NewPort(host, k, &cfg)
	defer port.Close()
	ctx, cancel := context.WithTimeout(ctx, 4*callTimeout) // the primary may have changed since
	defer cancel()
	return redeemAt(ctx, port, v, log, func(string) {})
}

// alone returns the value of --cluster reduced to this node.
func alone(cfg *config.Config) string {
	members, _ := cfg.Members() // the settings were validated
	if cfg.Cluster == "" || members[cfg.NodeID] == "" {
		return ""
	}
	return fmt.Sprintf("%d=%s", cfg.NodeID, members[cfg.NodeID])
}

// restart handles --pair-file for a node with data. The file may be used up or gone by now.
func restart(k *Keyring, cfg *config.Config, log *slog.Logger, known bool) error {
	switch joined := k.dir.Identity().Joined; {
	case joined:
		cfg.Cluster = ""
	case k.Paired():
		cfg.Cluster = alone(cfg)
	default:
		return fmt.Errorf("--pair-file: %s has the data of a cluster that is not paired, and a standby must start empty: "+
			"remove --pair-file, or use an empty --data directory", k.dir.Path())
	}
	if !known {
		log.Warn("--pair-file is ignored because the node has data; to pair anew, empty the data directories of all nodes of this site")
	}
	return nil
}

// redeemAt presents the invitation to the primary's nodes until one accepts or refuses it.
func redeemAt(ctx context.Context, port *Port, v invitation, log *slog.Logger, waiting func(string)) error {
	k, cfg := port.keys, port.cfg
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
	members, _ := cfg.Members()
	q := redemption{
		Secret:  v.Secret,
		Node:    cfg.NodeID,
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
	client := newClient(port.host, port.keys.clientTLS(func(key string) bool { return pinned(v.Nodes, key) }))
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
