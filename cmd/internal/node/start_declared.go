package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/declared"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
	"github.com/understudy-mq/understudy/internal/dialer"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file finds the role of a node with the setting sites, before its start. cmd/internal/site/declared decides.

const (
	// declinedFile has the value of recover-from that the node has found to be unnecessary.
	declinedFile = "recovery-declined"

	surveyPause = 500 * time.Millisecond
	// failurePause follows a step that has failed, such as a restore.
	failurePause = 5 * time.Second
	reasonLogged = time.Minute
)

// declaredStart is the state of a node that looks for its role.
type declaredStart struct {
	o      Options
	host   platform.Host
	secret *pairing.Secret
	asker  *declared.Asker
	admin  *waitingPort

	reason  string
	failure string // the last reason that came from a failed step
	logged  time.Time
}

// askSites returns once the node can start. Only an empty node gets a verdict.
func askSites(ctx context.Context, o Options) (a startup.Answers, err error) {
	if o.Config.Sites == "" {
		return a, nil
	}
	role, err := findRole(ctx, o)
	switch role.Action {
	case declared.Join:
		a.Verdict = startup.SiteExists
		for _, address := range role.Addresses {
			a.Site = append(a.Site, "https://"+address)
		}
	case declared.Follow:
		a.Verdict = startup.OtherSiteServes
	case declared.Found:
		a.Verdict = startup.AllEmpty
	}
	return a, err
}

// findRole returns the role of an empty node, or else zero.
func findRole(ctx context.Context, o Options) (role declared.Role, err error) {
	host, closeDialer := dialer.On(o.host())
	defer closeDialer()
	d := &declaredStart{o: o, host: host, admin: &waitingPort{o: &o}}
	defer d.admin.close()
	d.secret = new(pairing.Secret)
	if err := d.readSecret(); err != nil {
		return role, err
	}
	d.asker = declared.NewAsker(host, &d.o.Config, d.secret, o.Logger)
	defer d.asker.Close()
	for {
		role, err := d.attempt(ctx)
		failure, retries := errors.AsType[stepFailure](err)
		if !retries {
			return role, err
		}
		if failure.error != nil {
			d.failure = failure.Error()
			d.explain(d.failure)
			if !task.Sleep(ctx, failurePause) {
				return role, d.stopped()
			}
		}
	}
}

// stepFailure is an error after which the node asks the sites again. Its error is nil after a step that has succeeded.
type stepFailure struct{ error }

// readSecret follows the file of the sites' secret, because a node that waits cannot be told to reload.
func (d *declaredStart) readSecret() error {
	texts, err := d.o.Config.SitesSecrets()
	if err != nil {
		return err
	}
	return d.secret.Use(texts)
}

func (d *declaredStart) stopped() error {
	return fmt.Errorf("stopped before this node knew its role: %s", d.reason)
}

// explain shows why the node does not serve.
func (d *declaredStart) explain(reason string) {
	d.admin.explain(isWaiting + "for its role: " + reason)
	if reason != d.reason || time.Since(d.logged) > reasonLogged {
		d.reason, d.logged = reason, time.Now()
		d.o.Logger.Info("the node waits for its role", "reason", reason)
	}
}

// explainStep is explain for a short step. It does not hide the remedy for that step's last failure.
func (d *declaredStart) explainStep(reason string) {
	if d.failure == "" || d.reason != d.failure {
		d.explain(reason)
	}
}

// inDirectory opens the data directory for work. An unfinished restore is removed first.
func (d *declaredStart) inDirectory(work func(*datadir.Dir) error) error {
	o := &d.o
	if o.Config.RestoreFrom != "" {
		if err := datadir.RemoveUnfinishedRestore(o.FS, o.Config.Data, o.program()); err != nil {
			return err
		}
	}
	dir, err := datadir.Open(o.FS, o.Config.Data, o.program())
	if err != nil {
		return err
	}
	return errors.Join(work(dir), dir.Close())
}

// examine returns the node's State, and whether it must ask the sites before it starts.
func (d *declaredStart) examine() (self declared.State, asks bool, err error) {
	cfg := &d.o.Config
	self = declared.Identity(cfg, d.clientAddress())
	err = d.inDirectory(func(dir *datadir.Dir) error {
		if err := checkPeerPort(cfg, dir); err != nil {
			return err
		}
		if dir.Fresh() {
			rejoins, err := rejoin.HasPlan(dir)
			asks = !rejoins
			return err
		}
		known := dir.Identity()
		self.HasData, self.Node, self.Cluster = true, known.NodeID, known.ClusterID
		declined, _ := dir.ReadFile(declinedFile) // without it, the sites are asked
		_, cluster := cfg.Recovery()
		asks = cluster != "" && cluster == known.ClusterID && string(declined) != cfg.RecoverFrom
		return nil
	})
	return self, asks, err
}

// clientAddress is Node.ClientAddress without the listeners.
func (d *declaredStart) clientAddress() string {
	cfg := &d.o.Config
	host, port, _ := net.SplitHostPort(cmp.Or(cfg.AMQP, cfg.AMQPS))
	if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
		host, _, _ = net.SplitHostPort(cfg.Peer)
	}
	return cmp.Or(cfg.AMQPAdvertise, net.JoinHostPort(host, port))
}

// attempt waits for an action, and takes it.
func (d *declaredStart) attempt(ctx context.Context) (role declared.Role, err error) {
	self, asks, err := d.examine()
	if err != nil || !asks {
		return role, err
	}
	role, survey, err := d.await(ctx, self)
	if err != nil {
		return role, err
	}
	switch role.Action {
	case declared.Start:
		d.o.Logger.Warn("recover-from is not applied, because most nodes of this site have their data")
		return declared.Role{}, nil
	case declared.Recover:
		return declared.Role{}, d.recover(ctx)
	case declared.Leave:
		return role, cmp.Or[error](d.inDirectory(d.leave), stepFailure{})
	}
	if err := d.inDirectory(d.discardAttempt); err != nil || role.Action == declared.Join {
		return role, err
	}
	return d.begin(ctx, role, survey)
}

// await asks the sites until the node has something to do. Meanwhile it answers their questions.
func (d *declaredStart) await(ctx context.Context, self declared.State) (declared.Role, *declared.Survey, error) {
	port := pairing.NewPort(d.host, nil, &d.o.Config)
	l, err := port.Listen()
	if err != nil {
		return declared.Role{}, nil, err
	}
	defer d.admin.serve(l, declared.WaitingHandler(d.secret, self), d.secret.ServerTLS())()
	survivor, _ := d.o.Config.Recovery()
	for {
		_ = d.readSecret() // a file that is being replaced leaves the last secret in force
		survey := d.asker.Survey(ctx, self)
		role := survey.RoleOfEmpty()
		if self.HasData {
			role = survey.RoleInRecovery(survivor)
		}
		if role.Action != declared.Wait && ctx.Err() == nil {
			return role, survey, nil
		}
		if ctx.Err() == nil {
			d.explain(role.Reason)
		}
		if !task.Sleep(ctx, surveyPause) {
			return role, nil, d.stopped()
		}
	}
}

func markAlone(dir *datadir.Dir) error {
	if err := dir.PrepareToWrite(); err != nil {
		return err
	}
	return dir.Replace(aloneFile, nil)
}

// discardAttempt removes the keys and the partial snapshot of an interrupted start. They may be those of a primary that
// has since been replaced.
func (d *declaredStart) discardAttempt(dir *datadir.Dir) error {
	if cluster, err := standby.UnfinishedSeed(dir); err != nil || cluster != "" {
		if err != nil {
			return err
		}
		if err := standby.DiscardSeed(dir); err != nil {
			return err
		}
	}
	return errors.Join(dir.FS().RemoveAll(dir.Path(pairing.Dir)), dir.FS().RemoveAll(dir.Path(aloneFile)))
}

// begin prepares the first node of a site that has no cluster.
func (d *declaredStart) begin(ctx context.Context, role declared.Role, survey *declared.Survey) (declared.Role, error) {
	ctx, cancel := context.WithCancel(ctx) // its end closes the connections to an S3 store
	defer cancel()
	backups := declared.Backups{Host: d.host, Config: &d.o.Config, Logger: d.o.Logger}
	var err error
	switch restores := d.o.Config.RestoreFrom != ""; {
	case role.Action == declared.Found && !restores: // the start listens for callers
		err = backups.MayFound(ctx)
	case d.isCalled(ctx):
		return declared.Role{}, nil
	case role.Action == declared.Follow:
		err = d.redeem(ctx, role.Addresses)
	default:
		err = d.restore(ctx, backups, d.asker.Unserved(ctx, survey.Clients()))
		role = declared.Role{}
	}
	if err != nil {
		return role, stepFailure{err}
	}
	return role, d.inDirectory(markAlone)
}

// isCalled reports whether a cluster calls this node's peer port. Its members with data may be nodes that have joined
// later, and that the settings do not list. The start then joins them.
func (d *declaredStart) isCalled(ctx context.Context) (called bool) {
	d.explainStep("it checks whether nodes that the settings do not list have a cluster")
	_ = d.inDirectory(func(dir *datadir.Dir) error { // the start reports any fault
		n := &Node{o: d.o, cfg: d.o.Config, dir: dir, log: d.o.Logger}
		n.plan = startup.Alone(n.cfg.NodeID, n.cfg.Peer, n.cfg.Groups)
		if err := n.takePeerSecret(); err != nil || !n.plan.MayHaveGrown {
			return err
		}
		err := n.askCallers(ctx, func(string) {})
		called = n.answers.Called.ID != 0
		return err
	})
	return called
}

// redeem pairs this node with the primary.
func (d *declaredStart) redeem(ctx context.Context, addresses []string) error {
	d.explainStep("it asks the primary to admit this site")
	invitation, err := d.asker.Invitation(ctx, addresses[rand.IntN(len(addresses))])
	if err != nil {
		return err
	}
	return d.inDirectory(func(dir *datadir.Dir) error {
		if err := dir.PrepareToWrite(); err != nil {
			return err
		}
		return pairing.AcceptAlone(ctx, d.host, dir, d.o.Config, invitation, d.o.Logger)
	})
}

func (d *declaredStart) restore(ctx context.Context, backups declared.Backups, clients []string) error {
	var progress units.Progress
	past, chosen, err := backups.Choose(ctx, func(done, total int64) {
		d.admin.explain(isWaiting + "for its restore: " + progress.Describe(time.Now(), done, total))
	})
	if err != nil {
		return err
	}
	d.explain("it restores backup " + chosen.ID)
	o := RestoreOptions{Options: d.o, Past: past}
	o.declared = &declaredRestore{clients: clients, done: backups.NoteRestored}
	r, err := Restore(ctx, o)
	if err != nil {
		return fmt.Errorf("the restore has failed: %w", err)
	}
	d.o.Logger.Warn("restored the cluster", "backup", chosen.ID, "former_cluster", r.Former, "cluster", r.Cluster)
	return nil
}

func (d *declaredStart) recover(ctx context.Context) error {
	d.explain("it recovers the cluster from its own data")
	r, err := ForceNewCluster(ctx, d.o, false)
	if err != nil {
		return fmt.Errorf("--recover-from: %w", err)
	}
	d.o.Logger.Warn("recovered the cluster: messages that only the other nodes had are lost", "former_cluster", r.Former, "cluster",
		r.ClusterID)
	return nil
}

// leave empties a node whose site has a recovered cluster.
func (d *declaredStart) leave(dir *datadir.Dir) error {
	if err := dir.PrepareToWrite(); err != nil {
		return err
	}
	if err := rejoin.ForgetPlan(dir); err != nil {
		return err
	}
	return setAside(dir, d.o.Logger)
}
