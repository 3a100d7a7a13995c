package standby

import (
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/internal/switchid"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// This file keeps a second standby from becoming a second primary.

// checkTarget returns an error if a request could promote another standby than its own, or lift another standby's fence.
func checkTarget(d wire.Drain, holds []replication.Hold) error {
	if switchid.Excludes(d.Switch, d.Standby) {
		return fmt.Errorf("%w: this switchover belongs to another standby", source.ErrConflict)
	}
	if d.Cancelled || switchid.HasTarget(d.Switch) {
		return nil
	}
	for _, h := range holds { // a standby has stored this id with an older release, and all would take the fence for their own
		if kindOf(h.Name) == health.KindStandby && h.Name != ReaderName(d.Standby) && h.State != replication.HoldLost {
			return fmt.Errorf("%w: the switchover would also promote %s. Cancel it, and begin another", source.ErrConflict, h.Name)
		}
	}
	return nil
}

// passedOver reports whether this standby's primary is fenced in favour of another standby. Every standby replays that
// fence, and there would be two primaries if each took it for its own permission.
func (s *Site) passedOver() bool {
	fence, own := s.groups.Link(groups.System).SourceFence, s.o.Node.ClusterID()
	replaced := fence.By.Number > 0 && fence.By.Cluster != own
	return s.groups.IsStandby() && fence.Fenced && (replaced || switchid.Excludes(fence.Switch, own))
}

var errPassedOver = api.Conflict{Err: errors.New("the primary has handed over to another standby, which may be serving clients. " +
	"Only if that site is permanently lost, run: understudy standby promote --force")}

// checkOthers returns an error while another standby than the target of a switchover could take over without force.
// The successor refuses that once it has the system group's fence, so the data groups' fences wait until then.
func (s *Site) checkOthers(target string) error {
	if err := s.failover.MaySwitchTo(target); err != nil {
		return fmt.Errorf("%w: %w", source.ErrConflict, err)
	}
	sites := s.roster.Await()
	if sites.Primary != s.o.Node.ClusterID() || sites.Successor == "" || sites.Successor == target {
		return nil
	}
	reader := ReaderName(sites.Successor)
	informed := slices.ContainsFunc(s.readers(), func(r health.Reader) bool { return r.Name == reader && r.Connected() })
	if fence := s.groups.Link(groups.System).Fence; fence.Fenced {
		informed = s.gate.Position(reader, groups.System) >= fence.FencedAt
	}
	if informed {
		return nil
	}
	return fmt.Errorf("%[1]s is next in line and must learn of the switchover, or it could be promoted too. Start that standby. "+
		"If it is permanently gone, run at the primary: understudy standby forget %[1]s", safetext.ShellWord(reader))
}
