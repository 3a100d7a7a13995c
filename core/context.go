package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// context is all that an object needs in order to change itself: it counts the work, and collects the
// changed rows and the effects. It cannot find objects. So a method that takes a context changes only what
// its receiver and its parameters lead to. Objects get it as a parameter, and never store it.
//
// Invariant: between entries, fx is nil and the lists are empty.
type context struct {
	*groupWide // the View's; a Machine reaches that one directly, because it is embedded less deeply

	fx       *Effects
	unsealed []Effect // this entry's effects for exact sessions
	touched  []object // changed by this entry
	relaxed  bool     // the entry may be applied before it is synced, and feature.SyncPoints applies

	commands   uint64      // commands since the process started; identifies this command
	steps      int         // work of this command so far
	ceded      int         // steps of the slice that are left to other vhosts; 0 outside a Tick
	deliveries int         // made by this command so far
	waiting    []*queue    // to be served when the command ends
	owing      []*consumer // have credit and owed deliveries; served when the command ends
	doomed     []*exchange // auto-delete exchanges that have lost their last binding

	queuePool ready.Pool
	tagPool   ledger.Pool
}

// touch notes that an object changed in this entry.
func (cx *context) touch(o object) { cx.touchInline(o, o.state()) }

// touchInline notes that o changed in this entry, for code that runs per message. t is the state of
// o. Unlike touch it makes no interface call, so the compiler inlines it with any profile, provided
// that touchFirst stays a call.
func (cx *context) touchInline(o object, t *meta) {
	if !t.touched {
		cx.touchFirst(o, t)
	}
}

//go:noinline
func (cx *context) touchFirst(o object, t *meta) {
	t.touched = true
	cx.touched = append(cx.touched, o)
	if !t.local {
		cx.steps += stepsRow + int(t.weight)
	}
}

// withdraw deletes the objects of a list that match the predicate.
func withdraw[T object](cx *context, list []T, is func(T) bool) []T {
	return slices.DeleteFunc(list, func(item T) bool {
		if !is(item) {
			return false
		}
		item.state().gone = true
		cx.touch(item)
		return true
	})
}
