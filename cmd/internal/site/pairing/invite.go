package pairing

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	invitationsMax = 8               // the number of invitations that a cluster remembers
	keysTimeout    = 5 * time.Second // the time for the members to publish their keys
	nameBytesMax   = 300             // the longest address or id that the other site may send
)

// issued is the primary's record of an invitation.
type issued struct {
	ID      string `json:"id"`
	Expires int64  `json:"expires"`
	// Cluster and Members describe the standby, once its first node has redeemed the invitation.
	Cluster string   `json:"cluster,omitempty"`
	Members []uint64 `json:"members,omitempty"`
	// Site is the argument of InviteSite, and Guest is Cluster for a standby that has come beside the partner.
	Site  string `json:"site,omitempty"`
	Guest string `json:"guest,omitempty"`
}

// errPaired refuses a second partner. It would replace the first, which could then be promoted, and could not fence this cluster.
var errPaired = refuse("the primary is paired with another cluster. To replace that one, first run on the primary: understudy standby unpair")

// Invite issues an invitation. Errors: api.Conflict, api.Unavailable.
func (s *Service) Invite(ctx context.Context, n api.NewInvitation) (api.Invitation, error) {
	return s.invite(ctx, n, "")
}

// InviteSite is Invite for a site that knows the sites' secret. It needs no pinned keys, so it may come beside a partner.
func (s *Service) InviteSite(ctx context.Context, site string) (api.Invitation, error) {
	return s.invite(ctx, api.NewInvitation{}, site)
}

// AdmittedAt returns the clusters that have redeemed a site's recent invitations.
func (s *Service) AdmittedAt(site string) (clusters []string) {
	for _, i := range s.read().Invitations {
		if cluster := cmp.Or(i.Cluster, i.Guest); i.Site == site && cluster != "" {
			clusters = append(clusters, cluster)
		}
	}
	return clusters
}

func (s *Service) invite(ctx context.Context, n api.NewInvitation, site string) (api.Invitation, error) {
	if err := s.o.Refusal(); err != nil { // the operator would empty the site that may have the newest data
		return api.Invitation{}, api.Conflict{Err: err}
	}
	if _, err := s.o.Port.open(); err != nil {
		return api.Invitation{}, api.Conflict{Err: err}
	}
	valid := time.Duration(cmp.Or(n.ValidSeconds, time.Hour.Seconds()) * float64(time.Second))
	v := invitation{Cluster: s.set.ClusterID(), Expires: s.set.Now(groups.System).Add(valid).UnixMilli(), Secret: rand.Text()}
	err := s.change(ctx, func(r *register) error {
		if len(r.Pair.Other.Nodes) > 0 && site == "" {
			return errPaired
		}
		r.issue(issued{ID: v.id(), Expires: v.Expires, Site: site}, s.set.Now(groups.System))
		return nil
	})
	if errors.Is(err, errPaired) {
		return api.Invitation{}, api.Conflict{Err: err}
	}
	if err == nil {
		err = s.publish(ctx)
	}
	if err != nil {
		return api.Invitation{}, api.Unavailable{Err: err}
	}
	wait, cancel := context.WithTimeout(ctx, keysTimeout)
	defer cancel()
	_ = s.set.Await(wait, groups.System, func() bool { return len(s.unlisted()) == 0 }) // a timeout becomes a warning
	v.Nodes = slices.DeleteFunc(s.read().Pair.Nodes, func(n api.PairNode) bool { return n.Key == "" })
	return api.Invitation{Invitation: v.text(), Expires: v.Expires, Addresses: addresses(v.Nodes), Warnings: s.warnings(v)}, nil
}

// issue records an invitation, and is idempotent. If the list is full, it drops a used or expired
// invitation, or else the oldest valid one. Among the used ones, the paired site's is dropped last,
// because a node may repeat its redemption after a lost response.
func (r *register) issue(n issued, now time.Time) {
	if slices.ContainsFunc(r.Invitations, func(i issued) bool { return i.ID == n.ID }) {
		return
	}
	spent := func(i issued) bool { return r.spent(i, now) }
	for len(r.Invitations) >= invitationsMax {
		at := slices.IndexFunc(r.Invitations, func(i issued) bool { return spent(i) && i.ID != r.Pair.Other.Invitation })
		if at < 0 {
			at = max(0, slices.IndexFunc(r.Invitations, spent))
		}
		r.Invitations = slices.Delete(r.Invitations, at, at+1)
	}
	r.Invitations = append(r.Invitations, n)
}

// spent reports whether an invitation admits no further node.
func (r *register) spent(i issued, now time.Time) bool {
	other := &r.Pair.Other
	missing := func(id uint64) bool { return find(other.Nodes, id).ID == 0 }
	return now.UnixMilli() > i.Expires || (i.Cluster != "" && (i.ID != other.Invitation || !slices.ContainsFunc(i.Members, missing)))
}

// Revoke unpins the keys of the other site, and withdraws every invitation. It then leaves the
// other nodes the time to update their keyrings. Errors: api.Unavailable.
func (s *Service) Revoke(ctx context.Context) error {
	if !s.keys.hasKey() {
		return nil
	}
	err := s.change(ctx, func(r *register) error {
		r.Invitations = nil
		if len(r.Pair.Other.Nodes) > 0 {
			r.Pair.Other = revoke(r.Pair.Other)
		}
		return nil
	})
	if err != nil {
		return api.Unavailable{Err: err}
	}
	task.Sleep(ctx, 2*syncInterval)
	return nil
}

// unlisted returns the cluster's members whose public key for replication is not recorded yet.
func (s *Service) unlisted() []uint64 {
	nodes := s.read().Pair.Nodes
	return slices.DeleteFunc(s.set.Members(), func(id uint64) bool { return find(nodes, id).Key != "" })
}

func (s *Service) warnings(v invitation) []string {
	list := []string{}
	for _, id := range s.unlisted() {
		list = append(list, fmt.Sprintf(
			"node %d is not in the invitation: it is not running, or its log says why its link port is closed", id))
	}
	if slices.ContainsFunc(addresses(v.Nodes), isLoopback) {
		list = append(list, "a loopback address works only for a standby on the same host: for another host, set --link to an address that it can reach")
	}
	return list
}

func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return platform.IsLoopback(host)
}

// redeem pins the key of a node that presents a valid invitation.
func (s *Service) redeem(w http.ResponseWriter, r *http.Request) {
	var q redemption
	if wire.ReadJSON(r.Body, &q) != nil || !slices.Contains(q.Members, q.Node) || len(q.Members) > placement.NodesMax ||
		q.Cluster == "" || max(len(q.Address), len(q.Cluster)) > nameBytesMax {
		reply(w, nil, refuse("the request is malformed"))
		return
	}
	var answer welcome
	err := s.o.Refusal()
	if err == nil {
		now := s.set.Now(groups.System)
		err = s.change(r.Context(), func(reg *register) (err error) {
			answer, err = reg.redeem(q, peerKey(r.TLS), now)
			if errors.Is(err, errPaired) && s.keys.secret.hasSigned(r.TLS) {
				answer = reg.welcomeUnpinned(q, peerKey(r.TLS))
				return nil
			}
			return err
		})
	}
	if err == nil {
		answer.Groups = len(s.set.Data())
		text := fmt.Sprintf("node %d of standby %s, key %s", q.Node, answer.Cluster, peerKey(r.TLS))
		s.o.Audit(audit.Event{Event: "invitation_redeemed", Peer: r.RemoteAddr, Text: text})
		s.o.Logger.Info("a node of the standby has redeemed the invitation",
			"node", q.Node, "standby", answer.Cluster, "from", r.RemoteAddr)
	} else if errors.As(err, new(refusal)) {
		s.o.Audit(audit.Event{Event: "invitation_refused", Peer: r.RemoteAddr, Text: err.Error()})
	}
	reply(w, answer, err)
}

// redeem records that a standby's node has used an invitation. It is idempotent for the same key.
// An error of type refusal is permanent, and others are temporary.
func (r *register) redeem(q redemption, key string, now time.Time) (welcome, error) {
	id := invitation{Secret: q.Secret}.id()
	at := slices.IndexFunc(r.Invitations, func(i issued) bool { return i.ID == id })
	if at < 0 {
		return welcome{}, refuse("the primary does not know this invitation, or has forgotten it because it remembers only %d: %s",
			invitationsMax, inviteAgain)
	}
	i, other := &r.Invitations[at], &r.Pair.Other
	used := i.Cluster != ""
	was := find(other.Nodes, q.Node)
	switch {
	case used && other.Invitation == id && was.Key == key: // a retry after a lost response
	case used && (other.Invitation != id || !slices.Equal(i.Members, q.Members)):
		return welcome{}, refuse("the invitation has already been used by another cluster, with the nodes %v: "+
			"give all nodes of a standby the same --cluster, or %s", i.Members, inviteAgain)
	case used && was.ID != 0:
		return welcome{}, refuse("the invitation has already been used by a node %d: to replace that node, remove it and start "+
			"this one with --join and a new id; for a new standby, %s", q.Node, inviteAgain)
	case now.UnixMilli() > i.Expires && used:
		return welcome{}, refuse("the invitation expired before this node used it: replace --cluster by --join and the admin URL of node %d", i.Members[0])
	case now.UnixMilli() > i.Expires:
		return welcome{}, expired(i.Expires)
	case !used && len(other.Nodes) > 0:
		return welcome{}, errPaired
	case !used && q.Node != q.Members[0]:
		return welcome{}, fmt.Errorf("node %d of this site has to use the invitation first", q.Members[0])
	case !used:
		i.Cluster = q.Cluster
		i.Members = q.Members
		*other = api.PairSite{Epoch: other.Epoch + 1, Invitation: id, Revoked: other.Revoked}
	}
	other.Nodes = with(other.Nodes, api.PairNode{ID: q.Node, Key: key, Address: q.Address})
	return welcome{Cluster: i.Cluster, Primary: r.Pair.Nodes, Standby: other.Nodes}, nil
}

// welcomeUnpinned answers a further site with a valid invitation. It gets the addresses of this site, and no keys, because
// nothing would tell it when one is withdrawn.
func (r *register) welcomeUnpinned(q redemption, key string) welcome {
	id := invitation{Secret: q.Secret}.id()
	r.Invitations[slices.IndexFunc(r.Invitations, func(i issued) bool { return i.ID == id })].Guest = q.Cluster
	w := welcome{Cluster: q.Cluster, Standby: with(nil, api.PairNode{ID: q.Node, Key: key, Address: q.Address})}
	for _, n := range r.Pair.Nodes {
		w.Primary = append(w.Primary, api.PairNode{ID: n.ID, Address: n.Address})
	}
	return w
}
