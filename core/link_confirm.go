package core

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// The keys of a vhost's policy that say what its confirms wait for.
const (
	policyConfirm = "link-confirm" // "async", "bounded" or "sync"
	policyMaxLag  = "link-max-lag" // for mode bounded: "5s", "500ms", or a number of milliseconds
	policyOnLoss  = "link-on-loss" // "block", or "degrade(10s)"
)

// ConfirmMode determines how a vhost's confirms wait for the standby.
type ConfirmMode uint8

// The ways in which confirms can wait for the standby.
const (
	ConfirmAsync   ConfirmMode = iota // confirms never wait for the standby
	ConfirmBounded                    // confirms wait while the standby lags too far
	ConfirmSync                       // a confirm waits until the standby has the message
)

var confirmModes = [...]string{"async", "bounded", "sync"}

// String is the mode as policies name it.
func (c ConfirmMode) String() string { return confirmModes[min(c, ConfirmSync)] }

// Confirm holds a vhost's policy for confirms under replication. Times are in milliseconds.
type Confirm struct {
	Vhost   string
	Mode    ConfirmMode
	MaxLag  int64 // the lag that ConfirmBounded tolerates
	Degrade int64 // how long confirms wait for an absent standby; -1 means forever
}

// Blocks reports whether confirms wait for an absent standby without a limit.
func (c Confirm) Blocks() bool { return c.Mode != ConfirmAsync && c.Degrade < 0 }

// defaultMaxLag is the default of link-max-lag, in milliseconds.
const defaultMaxLag = 5000

// Confirms lists the vhosts whose confirms wait for a standby in some way. Under automatic failover
// it returns GuardedConfirms. Otherwise, if the cluster's mode makes confirms wait, the list begins with that mode
// for the vhost "". So a group waits for the standby before it gets its first vhost.
func (m *View) Confirms() []Confirm {
	if m.link.Guard.On() {
		return m.GuardedConfirms()
	}
	var list []Confirm
	cluster := m.clusterMode()
	if m.clusterWaits() {
		list = append(list, modeSources{cluster}.confirm(""))
	}
	for _, v := range m.vhosts {
		if c := v.modeSources(cluster).confirm(v.Name); c.Mode != ConfirmAsync && m.vhost[v.Name] == v {
			list = append(list, c)
		}
	}
	return list
}

// SessionVhost is the vhost of a session, "" if it is not there.
func (m *View) SessionVhost(id uint64) string {
	if s := m.session[id]; s != nil {
		return s.vhost.Name
	}
	return ""
}

// SessionInFlight returns how many deliveries of a session are not settled.
func (m *View) SessionInFlight(id uint64) int {
	if s := m.session[id]; s != nil {
		return s.inFlight()
	}
	return 0
}

// StreamVhost returns the vhost of a stream (Kept.Stream), or "" if that vhost is gone.
func (m *View) StreamVhost(stream uint64) string {
	for _, v := range m.vhosts {
		if uint64(v.Vhost) == stream>>32 {
			return v.Name
		}
	}
	return ""
}

// Applying returns the index of the entry that was last passed to Apply, or 0 if there was none
// since the machine was loaded.
func (m *View) Applying() uint64 { return m.index }

// confirm returns a vhost's confirm settings.
func (s modeSources) confirm(vhost string) Confirm {
	c := Confirm{Vhost: vhost, MaxLag: defaultMaxLag, Degrade: none}
	if value, ok := s.get(policyConfirm); ok {
		c.Mode, _ = confirmMode(value)
	}
	if value, ok := s.get(policyMaxLag); ok {
		c.MaxLag, _ = duration(value)
	}
	if value, ok := s.get(policyOnLoss); ok {
		c.Degrade, _ = onLoss(value)
	}
	return c
}

func confirmMode(value any) (ConfirmMode, bool) {
	for i, name := range confirmModes {
		if value == name {
			return ConfirmMode(i), true
		}
	}
	return ConfirmAsync, false
}

// duration reads "5s", "500ms", "2m", or a number of milliseconds.
func duration(value any) (millis int64, ok bool) {
	if n, isInt := message.Integer(value); isInt {
		return n, n > 0 && n <= expiryMax
	}
	s, _ := value.(string)
	digits := strings.TrimRight(s, "ms")
	n, err := strconv.ParseInt(digits, 10, 32)
	unit := map[string]int64{"ms": 1, "s": 1000, "m": 60_000}[s[len(digits):]]
	millis = n * unit
	return millis, err == nil && millis > 0 && millis <= expiryMax
}

// onLoss parses the policy key link-on-loss, which says how long confirms wait for a lost standby:
// "degrade(10s)", or "block" for no limit.
func onLoss(value any) (degrade int64, ok bool) {
	s, _ := value.(string)
	if s == "block" {
		return none, true
	}
	inner, isDegrade := strings.CutPrefix(s, "degrade(")
	inner, closed := strings.CutSuffix(inner, ")")
	if !isDegrade || !closed {
		return none, false
	}
	if degrade, ok = duration(inner); !ok {
		return none, false
	}
	return degrade, true
}

// checkConfirm validates a policy's link-confirm, link-max-lag and link-on-loss.
func checkConfirm(t message.Table) error {
	for _, c := range []struct {
		key, want string
		good      func(any) bool
	}{
		{policyConfirm, "async, bounded or sync", func(v any) bool {
			_, ok := confirmMode(v)
			return ok
		}},
		{policyMaxLag, "a duration such as 5s", func(v any) bool {
			_, ok := duration(v)
			return ok
		}},
		{policyOnLoss, "block, or degrade with a duration such as degrade(10s)", func(v any) bool {
			_, ok := onLoss(v)
			return ok
		}},
	} {
		if value, ok := t.Get(c.key); ok && !c.good(value) {
			return fmt.Errorf("invalid '%s': %v is not %s", c.key, value, c.want)
		}
	}
	return nil
}

// regateChanged is regate for a policy of v that has changed. A group has one gate, which stays as it
// is while the confirms of another vhost depend on it.
func (m *Machine) regateChanged(v *vhost, p *policy, cmd entry.Kind) {
	// A policy without link-confirm can still change the other keys of the mode.
	_, setsMode := p.table().Get(policyConfirm)
	keepsMode := !setsMode && m.has(feature.ClusterReplicationMode)
	isOther := func(c Confirm) bool { return c.Vhost != v.Name || keepsMode }
	if p.ApplyTo == "vhost" && !m.replaying && m.has(feature.SharedGate) && slices.ContainsFunc(m.Confirms(), isOther) {
		m.linked(cmd, "")
		return
	}
	m.regate(p, cmd)
}

// regate lets confirms stop waiting for the standby when a policy with link-confirm changes. The
// new mode takes effect when a standby next catches up.
func (m *Machine) regate(p *policy, cmd entry.Kind) {
	if p != nil && p.ApplyTo == "vhost" && m.refreshModes(cmd) {
		return
	}
	if _, ok := p.table().Get(policyConfirm); !ok || p.ApplyTo != "vhost" || m.replaying {
		return
	}
	l := &m.link
	l.Confirms = entry.GateOff
	l.ConfirmsFor = ""
	l.ConfirmsWhy = ""
	m.linked(cmd, "")
}
