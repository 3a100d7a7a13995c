package simulation

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const switchoverPath = "/api/link/switchover"

func failoverCommand(verb string, change api.FailoverChange) command {
	return request(http.MethodPost, "/api/link/failover/"+verb, change)
}

// changeRoles runs operator commands that may exchange the roles of primary and standby, unless
// other such commands are under way or no primary answers.
func changeRoles(w *World, begin func(primary *Site) (end func())) (end func()) {
	primary, _, err := w.FindPrimary()
	if err != nil {
		return nothing
	}
	w.target = w.Sites[0] // the first site records the operations on the whole pair
	return alone(w, "roles", func(*Site) func() { return begin(primary.Site) })
}

// switchoverCommand asks a standby for its plan, and switches over if the plan allows that.
func switchoverCommand(at *Node) error {
	w := at.world
	var plan api.LinkPlan
	if err := w.Operator.Get(at, "/api/link/plan", &plan); err != nil || !plan.Planned {
		return fmt.Errorf("%s plans no switchover: %q (error: %v)", at.Name, plan.Missing, err)
	}
	w.Eventf("the operator asks %s for a switchover", at.Name)
	w.switching.Store(true)
	err := request(http.MethodPost, switchoverPath, api.Switchover{DrainSeconds: 1})(at)
	w.switching.Store(err != nil)
	return err
}

// SwitchOver is the operation that asks for a switchover once. If a fault interrupts it, the pair
// must still end with one primary.
func SwitchOver(w *World, random *rand.Rand) (end func()) {
	return changeRoles(w, func(primary *Site) func() {
		return operate(w, random, "switch over", slices.Clone(primary.Other().Nodes), once(switchoverCommand))
	})
}

// SwitchOverAndBack requests a switchover, and a second one as soon as the former primary allows
// it. A node that is down meanwhile misses a whole generation.
func SwitchOverAndBack(w *World, random *rand.Rand) (end func()) {
	return changeRoles(w, func(primary *Site) func() {
		former := slices.Clone(primary.Nodes)
		return operate(w, random, "switch over and back", slices.Clone(primary.Other().Nodes), once(func(at *Node) (err error) {
			if err := switchoverCommand(at); err != nil {
				return err
			}
			w.switching.Store(true)
			if err := request(http.MethodPost, "/api/link/rejoin", nil)(at); err != nil {
				return err
			}
			for range 20 {
				time.Sleep(500 * time.Millisecond)
				if err = switchoverCommand(Pick(random, former)); err == nil {
					break
				}
			}
			return err
		}))
	})
}

// MissSwitchover is the fault in which a node is down from before a switchover.
func MissSwitchover(w *World, random *rand.Rand) (end func()) {
	start := KillNode(w, random)
	time.Sleep(noticeTime)
	return inTurn(start, SwitchOver(w, random))
}

// InterruptRejoin requests a switchover, and then fails a node of the former primary that has just
// begun to rejoin as a standby.
func InterruptRejoin(w *World, random *rand.Rand) (end func()) {
	return changeRoles(w, func(former *Site) func() {
		switchover := operate(w, random, "switch over and rejoin", slices.Clone(former.Other().Nodes),
			once(switchoverCommand), once(request(http.MethodPost, "/api/link/rejoin", nil)))
		select {
		case n := <-former.rejoins:
			time.Sleep(Between(random, 0, time.Second>>random.IntN(6)))
			if n.sound() {
				Pick(random, suddenEnds)(n)
				time.Sleep(Between(random, 0, 2*time.Second))
				n.Start()
			}
		case <-time.After(statusDelay):
		}
		return switchover
	})
}

// CancelSwitchover is the operation that begins a switchover, and cancels it at a random step.
func CancelSwitchover(w *World, random *rand.Rand) (end func()) {
	return changeRoles(w, func(primary *Site) func() {
		w.switching.Store(true)
		return operate(w, random, "begin and cancel a switchover", slices.Clone(primary.Other().Nodes), once(func(at *Node) error {
			if err := request(http.MethodPost, switchoverPath+"?wait=false", api.Switchover{DrainSeconds: 1})(at); err != nil {
				return err
			}
			time.Sleep(Between(random, 0, 200*time.Millisecond))
			return request(http.MethodDelete, switchoverPath, nil)(at)
		}))
	})
}

// PauseFailover is the operation that pauses automatic failover, and resumes it after the faults.
func PauseFailover(w *World, random *rand.Rand) (end func()) {
	return suspendFailover(w, random, "pause", api.FailoverChange{ForSeconds: Pick(random, []float64{0, 2})}, "resume")
}

// DisableFailover is the operation that disables failover, and enables it after the faults.
func DisableFailover(w *World, random *rand.Rand) (end func()) {
	return suspendFailover(w, random, "disable", api.FailoverChange{}, "enable")
}

func suspendFailover(w *World, random *rand.Rand, verb string, change api.FailoverChange, undo string) (end func()) {
	return changeRoles(w, func(primary *Site) func() {
		w.manual.Store(verb == "disable")
		suspend := operate(w, random, verb+" failover", slices.Clone(primary.Nodes), once(failoverCommand(verb, change)))
		return func() {
			suspend()
			operate(w, random, undo+" failover", w.Nodes(), failoverCommand(undo, api.FailoverChange{}))()
			w.manual.Store(false)
		}
	})
}
