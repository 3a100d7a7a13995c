package driver

import (
	"context"
	"encoding/json"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// mirrorParameter is the internal parameter of the system group that has a copy of the settings.
// Unlike failover.State, it is part of every initial snapshot, rewind and backup. The zero byte
// hides it from the API and from exports.
const mirrorParameter = "\x00failover/settings"

// mirror is the replicated copy of the settings, as this node has last read it.
type mirror struct {
	text     string
	settings failover.Settings
	since    uint64 // a standby that has the system group up to this index has the copy
}

// read updates the copy. While the system group is stuck, it stays as it is.
func (x *mirror) read(set *groups.Set) {
	text := x.text
	set.TryView(groups.System, func(m *core.View) { text = m.Parameter("", mirrorParameter) })
	if text != x.text {
		*x = mirror{text: text}
		x.since, _ = set.System().State.Applied()
		_ = json.Unmarshal([]byte(text), &x.settings) // only this package writes the parameter
	}
}

// inherit replaces the cluster's own settings if the copy is newer. That is so in a standby that has
// not heard from its primary since it got its data.
func (x *mirror) inherit(own *failover.Settings) {
	if x.settings.Revision > own.Revision {
		*own = x.settings
	}
}

// publishSettings updates the replicated copy of the settings, if this node leads a primary.
func (d *Driver) publishSettings(ctx context.Context, s *failover.Site) {
	d.mu.Lock()
	copied := d.mirror
	d.mu.Unlock()
	wanted := s.State.Settings
	if s.Term == 0 || s.Standby || s.Stopped || copied.settings.Revision >= wanted.Revision {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	value, _ := json.Marshal(wanted) // it holds only strings and numbers
	command := entry.Append(nil, &entry.Parameter{Name: mirrorParameter, Value: string(value)})
	err := d.o.Groups.Commit(ctx, groups.System, command, func() bool {
		copied.read(d.o.Groups)
		return copied.settings.Revision >= wanted.Revision
	})
	if err != nil {
		d.o.Logger.Debug("the copy of the failover settings has to wait", "error", err)
	}
}
