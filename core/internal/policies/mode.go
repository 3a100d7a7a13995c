package policies

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
)

// The keys of a vhost's policy that say what its confirms wait for.
const (
	KeyConfirm = "link-confirm" // "async", "bounded" or "sync"
	KeyMaxLag  = "link-max-lag" // for mode bounded: "5s", "500ms", or a number of milliseconds
	KeyOnLoss  = "link-on-loss" // "block", or "degrade(10s)"
)

// ModeKeys are the keys of a replication mode.
var ModeKeys = []string{KeyConfirm, KeyMaxLag, KeyOnLoss}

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

// ModeSources has the definitions from which a vhost takes the keys of its replication mode, in descending precedence.
type ModeSources []message.Table

// Confirm returns a vhost's confirm settings.
func (s ModeSources) Confirm(vhost string) Confirm {
	c := Confirm{Vhost: vhost, MaxLag: defaultMaxLag, Degrade: settings.None}
	if value, ok := s.get(KeyConfirm); ok {
		c.Mode, _ = confirmMode(value)
	}
	if value, ok := s.get(KeyMaxLag); ok {
		c.MaxLag, _ = duration(value)
	}
	if value, ok := s.get(KeyOnLoss); ok {
		c.Degrade, _ = onLoss(value)
	}
	return c
}

func (s ModeSources) GuardedConfirm(vhost string) Confirm {
	c := s.Confirm(vhost)
	if c.Mode != ConfirmAsync {
		return c
	}
	if c.Mode = ConfirmSync; s.Has(KeyConfirm) {
		c.Mode = ConfirmBounded
	}
	if !s.Has(KeyOnLoss) {
		c.Degrade = 0
	}
	return c
}

func (s ModeSources) get(key string) (any, bool) {
	for _, t := range s {
		if value, ok := t.Get(key); ok {
			return value, true
		}
	}
	return nil, false
}

// Has reports whether any source has a key.
func (s ModeSources) Has(key string) bool {
	_, ok := s.get(key)
	return ok
}

// HasAny reports whether any source has a key of the replication mode.
func (s ModeSources) HasAny() bool { return slices.ContainsFunc(ModeKeys, s.Has) }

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
		return n, n > 0 && n <= settings.ExpiryMax
	}
	s, _ := value.(string)
	digits := strings.TrimRight(s, "ms")
	n, err := strconv.ParseInt(digits, 10, 32)
	unit := map[string]int64{"ms": 1, "s": 1000, "m": 60_000}[s[len(digits):]]
	millis = n * unit
	return millis, err == nil && millis > 0 && millis <= settings.ExpiryMax
}

// onLoss parses the policy key link-on-loss, which says how long confirms wait for a lost standby:
// "degrade(10s)", or "block" for no limit.
func onLoss(value any) (degrade int64, ok bool) {
	s, _ := value.(string)
	if s == "block" {
		return settings.None, true
	}
	inner, isDegrade := strings.CutPrefix(s, "degrade(")
	inner, closed := strings.CutSuffix(inner, ")")
	if !isDegrade || !closed {
		return settings.None, false
	}
	if degrade, ok = duration(inner); !ok {
		return settings.None, false
	}
	return degrade, true
}

// CheckConfirm validates a policy's link-confirm, link-max-lag and link-on-loss.
func CheckConfirm(t message.Table) error {
	for _, c := range []struct {
		key, want string
		good      func(any) bool
	}{
		{KeyConfirm, "async, bounded or sync", func(v any) bool {
			_, ok := confirmMode(v)
			return ok
		}},
		{KeyMaxLag, "a duration such as 5s", func(v any) bool {
			_, ok := duration(v)
			return ok
		}},
		{KeyOnLoss, "block, or degrade with a duration such as degrade(10s)", func(v any) bool {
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
