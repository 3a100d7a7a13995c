package node

import (
	"context"
	"crypto/tls"
	"errors"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/peersecret"
	"github.com/understudy-mq/understudy/replication"
)

// startRaft starts the groups, and listens for peers unless listen is "". Effects flow from here
// on.
func (n *Node) startRaft(listen string) error {
	peerTLS, err := n.peerTLS()
	if err != nil {
		return err
	}
	machines := make(map[uint64]replication.Machine)
	for _, r := range n.groups.Replicas() {
		machines[r.ID] = r.State
	}
	n.mover.Load()
	n.onClose(n.stopWork) // after the groups have stopped, which ends the tasks' requests to them
	o := replication.Options{
		Opened: func(node *replication.Node) {
			n.groups.Attach(node)
			if n.scrub != nil { // an offline node has none
				n.scrub.Opened()
			}
		},
		NodeID:  n.plan.Node,
		Dir:     n.dir.Path(datadir.LogDir),
		FS:      n.dir.FS(),
		Disk:    n.space,
		Damage:  n.o.damage,
		Network: n.o.Network,
		Listen:  listen,
		Peers:   n.plan.Members,
		Join:    n.dir.Identity().Joined,
		Founded: n.plan.State == startup.Refill || (len(n.plan.Members) > 1 && n.remembersCluster()),
		Standby: n.plan.Standby,
		Seeded:  n.seeded > 0, SeededGroups: n.seeded,
		Companions:   n.dir.Companions(),
		MayLoseEnd:   n.mayLoseEnd,
		MayHaveGrown: n.awaitsCallers(),
		Offline:      listen == "",
		Known:        func(node uint64) bool { return n.addresses()[node] != "" },
		Groups:       n.groups.All(),
		Machines:     machines,
		Expendable:   func(ctx context.Context, group uint64) int64 { return n.streams.Expendable(ctx, n.dir, group) },
		Codec:        groups.Codec(),
		Observer:     n.observer(),
		ClusterID:    n.ClusterID,
		Adopt:        n.setClusterID,
		PeerTLS:      peerTLS,
		PeerGuard:    n.peerGuard,
		Placed:       n.mover.Placed,
		Avoided:      n.avoided,
		DiskStalled:  n.peerStalled,
		Memory:       func(group uint64) bool { return n.mover.Class(group) == placement.Memory },

		Image: n.store.Image, ImageDir: n.dir.Path(datadir.ImagesDir), ImageKeepsSpace: n.store.ImageKeepsSpace,
		Fenced: n.site.Superseded, OneOfSeveral: n.site.OneOfSeveral,
		History:            historyOptions(n),
		PeerConnectionsMax: n.shares.Peers,
		HoldSilence:        n.cfg.LinkHold(), HoldDiskPercent: n.cfg.LinkHoldDiskPercent,

		Logger: n.log,
		Fatal:  n.o.Fatal,
		Wall:   n.o.Wall,
		Boot:   n.o.Boot,

		TickOrigin: n.runner.Origin(),
		Summary:    n.groups.Summarize,
		Answer:     n.groups.Peers().Answer,
		Inquired:   n.inquired(),
		Leaving:    n.finishDrain,
	}
	if n.o.TuneRaft != nil {
		n.o.TuneRaft(&o)
	}
	_, err = replication.Start(o)
	if err == nil {
		n.closers = append(n.closers, n.groups.Node().Stop)
	}
	return explainPeerPort(err)
}

func (n *Node) peerTLS() (*tls.Config, error) {
	if n.cfg.PeerTLSCert == "" {
		return nil, nil
	}
	return certs.Mutual(certs.Files{Cert: n.cfg.PeerTLSCert, Key: n.cfg.PeerTLSKey, CA: n.cfg.PeerTLSCA}, n.log)
}

// openPeersFile marks a node that has run with an unprotected peer port before that was refused. Unlike the node's
// identity, the file outlasts a rejoin and a repair.
const openPeersFile = "open-peer-port"

// checkPeerPort refuses an unprotected peer port, unless an older release has created the node. Its peers could not
// check a secret that it introduced by itself.
func checkPeerPort(cfg *config.Config, dir *datadir.Dir) error {
	refusal := cfg.OpenPeerPort()
	if refusal == nil {
		return nil
	}
	if marked, err := dir.Has(openPeersFile); marked || err != nil {
		return err
	}
	if dir.Fresh() || dir.Identity().GuardsPeers {
		return refusal
	}
	_ = dir.Replace(openPeersFile, nil) // a full disk must not prevent the start, and the next one tries again
	return nil
}

// takePeerSecret reads the node's peer secret, if it has one.
func (n *Node) takePeerSecret() error {
	secrets, err := n.cfg.PeerSecrets()
	if err != nil || secrets == nil {
		return err
	}
	n.peerGuard, err = peersecret.New(peersecret.Options{Secrets: secrets, Optional: !n.requiresPeerSecret()})
	n.reloadSecret("peer-secret", secrets, n.cfg.PeerSecrets, n.peerGuard.Use)
	return err
}

func (n *Node) requiresPeerSecret() bool {
	return n.cfg.RequiresPeerSecret(n.dir.Fresh() || n.dir.Identity().ReadsCookie)
}

// protectsPeerPort reports whether every caller of the peer port must have the secret or a certificate.
func (n *Node) protectsPeerPort() bool { return n.cfg.PeerTLSCert != "" || n.requiresPeerSecret() }

// observer returns the callbacks for events of the Raft groups.
func (n *Node) observer() replication.Observer {
	return replication.Observer{
		Covered: func(name string, group, index uint64) { n.gate.Covered(name, group, index) },
		Registered: func(group, incarnation uint64) {
			if r := n.groups.Replica(group); r != nil {
				r.State.ForgetSummary()
			}
			n.gate.Refresh(group) // a snapshot may have changed the guard
			n.broker.Registered(group, incarnation)
			n.groups.SetRegistered(group, true)
			n.groups.Changes().Notify()
		},
		Unregistered: func(group uint64, reason string) {
			n.groups.SetRegistered(group, false)
			n.broker.Unregistered(group, reason)
			n.gate.Refresh(group) // a snapshot may be about to replace the state
			n.groups.Changes().Notify()
			if group == groups.System { // permissions may be out of date
				n.clients.CloseAll(reason)
			}
		},
		Leader:  func(_, _, _ uint64) { n.metrics.LeaderChanged() },
		Synced:  n.synced,
		Changed: n.groups.Changes().Notify,
	}
}

// withRaft runs the groups, without a peer port, for the duration of work.
func (n *Node) withRaft(ctx context.Context, work func() error) error {
	opened := len(n.closers)
	if err := n.startRaft(""); err != nil {
		return err
	}
	err := work()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recoverTimeout)
	defer cancel()
	return errors.Join(err, n.closeDownTo(ctx, opened))
}
