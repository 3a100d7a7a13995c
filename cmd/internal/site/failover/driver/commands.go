package driver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/internal/task"
)

// commandTimeout bounds an operator's command.
const commandTimeout = 25 * time.Second

// race is the standby's part in a test in which both sites write to the witness concurrently. The
// primary sends the test's name, and the standby's leader returns the result.
type race struct {
	Name string `json:"name,omitempty"`
	// Standby takes part alone, because the writes of a second one would look like a fault of the witness.
	Standby string `json:"standby,omitempty"`
	Done    bool   `json:"done,omitempty"`
	Wins    int    `json:"wins,omitempty"`
	Error   string `json:"error,omitempty"`
}

func conflict(format string, args ...any) error {
	return api.Conflict{Err: fmt.Errorf(format, args...)}
}

var errNoQuorum = api.Unavailable{Err: errors.New("the system group has no quorum: start the nodes that are down, and try again")}

// catchUp returns once this node has every change of the failover state that was committed before
// the call, so that it does not take an old "off" for the present setting.
func (d *Driver) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	for ; ctx.Err() == nil; task.Sleep(ctx, retryPause) {
		if _, err := d.o.Groups.CatchUp(ctx, groups.System); err == nil {
			return nil
		}
	}
	return errNoQuorum
}

// command runs an operator's command on a primary that need not assume another active site.
func (d *Driver) command(ctx context.Context, run func(context.Context, *failover.Site) error) error {
	return d.primaryCommand(ctx, func(ctx context.Context, s *failover.Site) error {
		if c := d.Contest(); c != nil && c.Blocks {
			return claimRefusal(c.Reason)
		}
		return run(ctx, s)
	})
}

// primaryCommand runs an operator's command on a primary, one at a time.
func (d *Driver) primaryCommand(ctx context.Context, run func(context.Context, *failover.Site) error) error {
	d.commands.Lock()
	defer d.commands.Unlock()
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	if s := d.refresh(); !s.Standby && !s.Stopped && d.catchUp(ctx) != nil {
		return errNoQuorum
	}
	s := d.refresh()
	if err := d.roleRefusal(&s); err != nil {
		return err
	}
	return run(ctx, &s)
}

// change edits the cluster's failover settings.
func (d *Driver) change(ctx context.Context, edit func(*failover.Site, *failover.State)) error {
	return d.update(ctx, func(s *failover.Site, st *failover.State) {
		st.Settings.Revision++
		edit(s, st)
	})
}

// update edits the cluster's failover state, again if another node changes it first.
func (d *Driver) update(ctx context.Context, edit func(*failover.Site, *failover.State)) error {
	for {
		s := d.refresh()
		s.Cluster = d.o.Groups.ClusterID() // a stopped node does not learn a new id
		st := s.State
		st.Revision++
		edit(&s, &st)
		switch err := d.save(ctx, &s, st); {
		case err == nil:
			d.refresh()
			return nil
		case !errors.Is(err, errOvertaken):
			return errNoQuorum
		}
	}
}

// await reports whether a condition came true before ctx ended.
func (d *Driver) await(ctx context.Context, holds func(*failover.Site, *failover.Node) bool) bool {
	for ; ctx.Err() == nil; task.Sleep(ctx, stepInterval) {
		if s, n := d.snapshot(); holds(&s, &n) {
			return true
		}
	}
	return false
}

// Enable tests the witness from both sites, writes the record and turns failover on. It also
// replaces a record that is missing or was rolled back. It returns once the standby has stored the
// settings, so that the standby never takes failover for off after a success.
func (d *Driver) Enable(ctx context.Context, after time.Duration) error {
	return d.command(ctx, func(ctx context.Context, s *failover.Site) error {
		after = cmp.Or(after, s.State.Settings.After, d.o.After)
		if err := d.mayEnable(ctx); err != nil {
			return err
		}
		if err := d.testWitness(ctx); err != nil {
			return conflict("the witness %s cannot be used: %w", d.o.Witness.URL, err)
		}
		if !d.inForce(ctx, after) {
			if err := d.turnOn(ctx, after); err != nil {
				return err
			}
		}
		stored := func(s *failover.Site, n *failover.Node) bool {
			return n.Peer.Settings.Revision >= s.State.Settings.Revision
		}
		if !d.await(ctx, stored) {
			return api.Unavailable{Err: errors.New("automatic failover is on at this site, but the standby has not confirmed that. " +
				"Bring back the standby, and run again: understudy failover enable")}
		}
		return d.awaitAnnouncement(ctx)
	})
}

// inForce reports whether failover is enabled with this timeout already, and the witness's record is
// intact. A new record would then only expose the pair for a while.
func (d *Driver) inForce(ctx context.Context, after time.Duration) bool {
	s, n := d.snapshot()
	set := s.State.Settings
	if !set.Enabled || set.Paused || set.After != after || n.Fault != failover.NoFault {
		return false
	}
	r, _, err := get(ctx, direct{d})
	return err == nil && r.Pair == set.Pair && r.Active == s.Cluster && r.Generation == s.Generation && r.Seq >= n.Known.Seq
}

// turnOn writes a new record, and stores the settings.
func (d *Driver) turnOn(ctx context.Context, after time.Duration) error {
	r, err := d.restart(ctx)
	for errors.Is(err, witness.ErrConflict) { // a renewal of the lease has changed the record
		r, err = d.restart(ctx)
	}
	if err != nil {
		return conflict("the witness %s cannot be used: %w", d.o.Witness.URL, err)
	}
	return d.change(ctx, func(_ *failover.Site, st *failover.State) {
		st.Settings = failover.Settings{Revision: st.Settings.Revision, Pair: r.Pair, Enabled: true, After: after}
		if r.Pair != st.Seen.Pair || r.Seq > st.Seen.Seq {
			st.Seen = r
		}
	})
}

func (d *Driver) mayEnable(ctx context.Context) error {
	if d.witness == nil {
		return api.Conflict{Err: errNoWitness}
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout/5)
	defer cancel()
	if !d.await(ctx, func(s *failover.Site, n *failover.Node) bool { return d.now()-n.PeerAt < s.State.Settings.Timeout() }) {
		return conflict("no standby takes part in failover: its nodes must be running with --witness, " +
			"and must be allowed to stop this site from serving. understudy problems shows the cause, and how to replace a lost standby")
	}
	return d.checkRequired()
}

// testWitness checks the witness's compare-and-swap, by having both sites write to a test key
// concurrently.
func (d *Driver) testWitness(ctx context.Context) error {
	store := d.witness.Scratch
	name := uuid.NewString()
	if err := witness.Check(ctx, store, name); err != nil {
		return err
	}
	_, node := d.snapshot()
	d.setRace(race{Name: name, Standby: node.Peer.Cluster})
	defer d.setRace(race{})
	wins := 0
	for theirs := (race{}); !theirs.Done; theirs = d.getRace() {
		n, err := witness.Race(ctx, d.o.Logger, store, name, "primary")
		wins += n
		if ctx.Err() != nil {
			return errors.New("the test did not finish at both sites in time: the store is too slow, or the standby cannot reach it")
		} else if err != nil {
			return err
		}
		task.Sleep(ctx, stepInterval)
	}
	theirs := d.getRace()
	if theirs.Error != "" {
		return fmt.Errorf("at the standby: %s", theirs.Error)
	}
	return witness.Verify(ctx, store, name, wins+theirs.Wins)
}

func (d *Driver) getRace() race {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.race
}

func (d *Driver) setRace(r race) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.race = r
}

// joinRace makes the standby's writes in a test in which both sites write to the witness
// concurrently.
func (d *Driver) joinRace(ctx context.Context, s *failover.Site) {
	r := d.getRace()
	if !s.Standby || r.Name == "" || r.Done {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout*3/5)
	defer cancel()
	err := errNoWitness
	if d.witness != nil {
		r.Wins, err = witness.Race(ctx, d.o.Logger, d.witness.Scratch, r.Name, "standby")
	}
	if r.Done = true; err != nil {
		r.Error = err.Error()
	}
	d.setRace(r)
}

// restart writes a witness record that names this cluster as active and allows no failover yet. It
// fails if the key belongs to another cluster.
func (d *Driver) restart(ctx context.Context) (failover.Record, error) {
	found, version, err := get(ctx, direct{d})
	if err != nil {
		return found, err
	}
	s, n := d.snapshot()
	if n.Known.Generation > s.Generation {
		return found, errors.New("the standby has taken over")
	}
	pair := s.State.Settings.Pair
	former := found.Generation < s.Generation && (found.Pair == pair || found.Active == s.Source)
	if found.Seq > 0 && found.Active != s.Cluster && !former {
		return found, fmt.Errorf("its record names cluster %s as the active site: give each pair a path of its own. %s %s",
			found.Active, api.ClaimRemedy, api.ClaimRisk)
	}
	r := failover.Restart(&s, &n, found, cmp.Or(pair, found.Pair, uuid.NewString()))
	return r, swap(ctx, direct{d}, version, r)
}

// Disable turns failover off, and returns once no standby can take over. With force it needs
// neither the standby nor the witness, at the risk that both sites confirm publishes.
func (d *Driver) Disable(ctx context.Context, force bool) error {
	return d.command(ctx, func(ctx context.Context, s *failover.Site) error {
		if !s.On() {
			return nil
		}
		err := d.change(ctx, func(s *failover.Site, st *failover.State) {
			st.Settings = failover.Settings{Revision: st.Settings.Revision, Pair: st.Settings.Pair, After: st.Settings.After}
			st.Announced = false
			if force {
				s.Force(st)
			}
		})
		if err == nil && !d.await(ctx, func(s *failover.Site, _ *failover.Node) bool { return !s.On() }) {
			return api.Unavailable{Err: fmt.Errorf("failover stays on until the standby or the witness answers. "+
				"If %s is permanently lost, or certainly down, run: understudy failover disable --force. "+
				"A standby that is still running may then take over, and both sites confirm messages", s.AwaitedStandby())}
		}
		return err
	})
}

// Pause keeps the standby from taking over for a time, or until Resume if the time is 0.
func (d *Driver) Pause(ctx context.Context, length time.Duration) error {
	return d.whileEnabled(ctx, func(ctx context.Context) error {
		err := d.change(ctx, func(_ *failover.Site, st *failover.State) {
			if st.Settings.Paused, st.Settings.PausedUntil = true, 0; length > 0 {
				st.Settings.PausedUntil = d.o.Groups.Now(groups.System).Add(length).UnixMilli()
			}
		})
		if err == nil && !d.await(ctx, func(s *failover.Site, _ *failover.Node) bool { return s.Disarmed() || !s.State.Settings.Paused }) {
			return api.Unavailable{
				Err: errors.New("the pause begins when the standby or the witness answers; until then the standby may take over"),
			}
		}
		return err
	})
}

// Resume lets the standby take over again after automatic failover was paused.
func (d *Driver) Resume(ctx context.Context) error {
	return d.whileEnabled(ctx, func(ctx context.Context) error {
		return d.change(ctx, func(_ *failover.Site, st *failover.State) { st.Settings.Resume() })
	})
}

func (d *Driver) whileEnabled(ctx context.Context, run func(context.Context) error) error {
	return d.command(ctx, func(ctx context.Context, s *failover.Site) error {
		if !s.State.Settings.Enabled {
			return conflict("automatic failover is not enabled: run `understudy failover enable`")
		}
		return run(ctx)
	})
}
