package driver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/internal/task"
)

// closeInterval is how often all clients are closed while the primary's lease (permission to serve)
// is expired.
const closeInterval = time.Second

// ErrLease is the refusal of a primary whose lease has ended.
var ErrLease = errors.New("this site reaches neither its standby nor the witness, so the standby may take over: connect to the other site")

// history is the failover status at the last call of report, which logs only changes.
type history struct {
	at                 failover.Time
	standby, protected bool
	since              time.Time // when protected last changed
	closed             failover.Time
	leased             bool   // this process has had a lease
	witness            string // the state of the witness
	counts             Counts
}

// Counts are the number of failovers and the time spent unprotected, since this process started.
type Counts struct {
	Exposed   time.Duration // spent unprotected while failover was enabled
	Failovers uint64
}

// Counts returns the number of failovers and the time spent unprotected, since this process
// started.
func (d *Driver) Counts() Counts {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.history.counts
}

// Enabled reports whether failover is enabled for this pair. It also works on a fenced former
// primary.
func (d *Driver) Enabled() bool {
	s, _ := d.snapshot()
	return s.State.Settings.Enabled
}

// AwaitSettings returns once a standby has stored its primary's failover settings. A switchover
// before that would turn failover off. A primary without a witness sends none, so the wait for its
// first message is bounded. The error is that of ctx.
func (d *Driver) AwaitSettings(ctx context.Context) error {
	for began := time.Now(); d.witness != nil && ctx.Err() == nil; task.Sleep(ctx, stepInterval) {
		s, n := d.snapshot()
		heard := n.Heard != 0 || s.State.Settings.Enabled || time.Since(began) > queryTimeout
		if !s.Standby || (heard && n.Offered.Revision <= s.State.Settings.Revision) {
			break
		}
	}
	return ctx.Err()
}

// Automatic reports whether this cluster was promoted by an automatic failover.
func (d *Driver) Automatic() bool {
	s := d.refresh()
	return automatic(&s)
}

func automatic(s *failover.Site) bool { return !s.Standby && s.State.Won }

// StandbyHosts returns the client addresses of the standby that may take over.
func (d *Driver) StandbyHosts() []string {
	s, n := d.snapshot()
	if s.Standby || !s.State.Settings.Enabled || n.Peer.Hosts == "" {
		return nil
	}
	return strings.Split(n.Peer.Hosts, ",")
}

// PrimaryHosts returns the client addresses of the primary, if the witness names another cluster.
func (d *Driver) PrimaryHosts() string {
	if s, n := d.snapshot(); n.Known.Active != s.Cluster && n.Known.Generation >= s.Generation {
		return n.Known.Hosts
	}
	return ""
}

// Refusal returns why automatic failover forbids this node of a primary to serve clients, or nil.
func (d *Driver) Refusal() error {
	// After a restart, the cached state may be outdated: the node may since have replayed its
	// promotion, an entry that changes whether confirms wait for the standby, or a doubt.
	s, _ := d.snapshot()
	if s.Standby || s.Stopped || s.Guards == nil || s.Guards[0] != d.o.Groups.Link(groups.System).Guard || d.outdated(s) {
		d.refresh()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.refusal()
}

// outdated reports whether the node has learned its cluster's id, or applied a change
// of the failover state, since s was read.
func (d *Driver) outdated(s failover.Site) bool {
	revision := s.State.Revision
	d.readState(&s.State)
	return s.State.Revision != revision || s.Cluster != d.o.ClusterID()
}

func (d *Driver) refusal() error {
	s := &d.site
	if err := d.contestRefusal(); err != nil {
		return err
	}
	if !s.On() || s.Standby || s.Stopped || d.node.Serves(s, d.now()) {
		return nil
	}
	if r := d.node.Known; r.Generation > s.Generation && r.Hosts != "" {
		return errors.New("the standby has taken over: connect to " + r.Hosts)
	}
	for _, w := range d.waiting {
		if w.stuck() {
			return stuckError{}
		}
	}
	return ErrLease
}

// stuckError is the ErrLease of a primary that has given up its lease, because it commits nothing.
type stuckError struct{}

func (stuckError) Error() string {
	return "this site commits nothing, probably because its disks hang, so the standby may take over: connect to the other site"
}

func (stuckError) Unwrap() error { return ErrLease }

// witnessStatus describes the witness. d.mu is held.
func (d *Driver) witnessStatus(now failover.Time) api.FailoverWitness {
	n := &d.node
	w := api.FailoverWitness{URL: d.o.Witness.URL, State: api.WitnessOK, Error: d.witnessErr}
	w.NodeError = d.path.fault
	if n.Contact != 0 {
		w.ContactAge = new((now - n.Contact).Seconds())
	}
	switch {
	case d.witness == nil:
		w.State, w.Error = api.WitnessUnreachable, errNoWitness.Error()
	case d.site.State.Claims && w.Error == "": // the record is about to be replaced
	case n.Fault == failover.Rewound:
		w.State = api.WitnessRewound
		w.Error = "the record is missing, or older than one that it returned before"
	case n.Fault == failover.Foreign:
		w.State = api.WitnessForeign
		w.Error = "the record belongs to another pair of sites"
	case w.Error != "":
		w.State = api.WitnessUnreachable
	case now-n.Contact >= d.site.State.Settings.Timeout():
		w.State = api.WitnessUnreachable
		w.Error = "no answer yet"
	}
	return w
}

// Status returns the state of failover, or nil if it is off.
func (d *Driver) Status() *api.Failover {
	d.mu.Lock()
	defer d.mu.Unlock()
	s, now := &d.site, d.now()
	if !s.On() {
		return nil
	}
	set, r := s.State.Settings, d.node.Known
	f := &api.Failover{
		Enabled: set.Enabled, Reason: failover.Unprotected(s, &d.node, now), Since: d.history.since.UnixMilli(),
		AfterSeconds: set.Timeout().Seconds(), Paused: set.Paused, PausedUntil: set.PausedUntil, Active: r.Active, Standby: r.Standby,
		LossyVhosts: append([]string{}, d.policies.lossy...), Witness: d.witnessStatus(now),
	}
	if f.Protected = f.Reason == ""; f.Protected != d.history.protected || d.history.since.IsZero() {
		f.Since = time.Now().UnixMilli()
	}
	f.NeedsStandby = failover.Dependent(s, &d.node, now)
	rival := r.Seq > 0 && r.Active != s.Cluster && r.Generation == s.Generation
	f.NeedsClaim = !s.Standby && (rival || f.Witness.State == api.WitnessForeign)
	slices.Sort(f.LossyVhosts)
	f.Summary = summary(f, s.Standby)
	return f
}

func summary(f *api.Failover, standby bool) string {
	lost, other := "this site", "the other"
	if standby {
		lost, other = "the primary", "this site"
	}
	switch {
	case !f.Protected && f.NeedsStandby:
		return fmt.Sprintf("If either site is lost now, the service may stop: %s.", f.Reason)
	case !f.Protected:
		return fmt.Sprintf("If %s is lost now, %s does not take over: %s.", lost, other, f.Reason)
	case len(f.LossyVhosts) > 0:
		return fmt.Sprintf("If %s is lost now, %s takes over. Nothing is lost, except up to link-max-lag of confirms in the vhosts %.200s.",
			lost, other, strings.Join(f.LossyVhosts, ", "))
	}
	return fmt.Sprintf("If %s is lost now, %s takes over and nothing is lost.", lost, other)
}

// report logs, audits and counts each change of the failover status, and closes the clients while
// the primary's lease (permission to serve) is expired.
func (d *Driver) report() {
	f := d.Status()
	d.mu.Lock()
	was, now, h, refusal := d.history, d.now(), &d.history, d.refusal()
	h.at = now
	h.standby = d.site.Standby
	h.protected = f != nil && f.Protected
	h.witness = ""
	if h.protected != was.protected || was.witness == "" {
		h.since = time.Now()
	}
	if f != nil {
		if h.witness = f.Witness.State; !f.Protected && was.at != 0 {
			h.counts.Exposed += now - was.at
		}
	}
	if was.standby && automatic(&d.site) {
		h.counts.Failovers++
	}
	if refusal == nil {
		h.closed = 0
		h.leased = h.leased || d.node.Lease != 0
	} else if now-h.closed >= closeInterval && (errors.Is(refusal, ErrContested) || !d.node.Keeps(&d.site, now)) {
		h.closed = now
	}
	is := *h
	d.mu.Unlock()
	if is.closed > was.closed {
		d.clients.CloseAll(refusal.Error())
	}
	if f != nil {
		d.announce(&was, &is, f, refusal)
	}
}

func (d *Driver) announce(was, is *history, f *api.Failover, refusal error) {
	log := d.o.Logger
	switch {
	case is.counts.Failovers > was.counts.Failovers:
		log.Warn("automatic failover: the primary is lost, and this site has taken over")
		d.o.Audit("failover", "the primary was lost, and this site took over")
	case is.protected && !was.protected:
		log.Info("automatic failover: the pair is protected")
		d.o.Audit("failover_protected", f.Summary)
	case was.protected && !is.protected:
		log.Warn("automatic failover: the pair is not protected", "reason", f.Reason)
		d.o.Audit("failover_exposed", f.Summary)
	}
	switch {
	case !was.leased: // the node is starting
	case is.closed != 0 && was.closed == 0:
		log.Warn("automatic failover: this node refuses clients", "reason", refusal)
		d.o.Audit("failover_lease_ended", refusal.Error())
	case is.closed == 0 && was.closed != 0 && f.Active == d.o.ClusterID():
		log.Info("automatic failover: this node accepts clients again")
	}
	switch w := f.Witness; {
	case is.witness == was.witness, was.witness == "":
	case w.State == api.WitnessOK:
		log.Info("the witness answers", "witness", w.URL)
	default:
		log.Warn("the witness cannot be used", "witness", w.URL, "reason", w.Error)
	}
}
