package health

import (
	"math"
	"time"

	"github.com/understudy-mq/understudy/link/wire"
)

// Account is a standby's wire.Readiness with an age, so that the primary's nodes can share it.
type Account struct {
	wire.Readiness
	// CompleteAge is the time since the standby had every committed entry; nil if that is unknown.
	CompleteAge *float64 `json:"complete_age_seconds,omitempty"`
}

func (a Account) usable() bool { return a.Obstacle == "" && a.CompleteAge != nil }

// lossSeconds returns CompleteAge, rounded up to a tenth of a second. The account must be usable.
func (a Account) lossSeconds() float64 { return math.Floor(*a.CompleteAge*10+1) / 10 }

func (a Account) betterThan(b Account) bool {
	return a.usable() && (!b.usable() || *a.CompleteAge < *b.CompleteAge)
}

// ownAccounts returns the accounts that the standbys have sent to this node.
func (f *Facts) ownAccounts() map[string]Account {
	all := map[string]Account{}
	for name, r := range f.Link.Readiness {
		a := Account{Readiness: r}
		if age := f.Now.Sub(time.UnixMilli(r.CompleteUntil)); r.CompleteUntil > 0 && age > 0 { // else the clock was set back
			a.CompleteAge = new(age.Seconds())
		}
		all[name] = a
	}
	return all
}

// account returns a standby's account. The standby may reach only some of the members.
func (f *Facts) account(standby string) (best Account, known bool) {
	if best, known = f.ownAccounts()[standby]; known {
		return best, true
	}
	for _, m := range f.answering() {
		a, has := m.Report.Standbys[standby]
		if a.CompleteAge != nil {
			a.CompleteAge = new(*a.CompleteAge + m.Report.Age + (m.Silence + unreachableAfter).Seconds()) // the report has travelled too
		}
		if has && (!known || a.betterThan(best)) {
			best, known = a, true
		}
	}
	return best, known
}
