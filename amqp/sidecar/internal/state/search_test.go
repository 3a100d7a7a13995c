package state

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"hash/maphash"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

var faults = flag.Int("faults", 1, "how many faults strike a session; two take several minutes")

// visit is a state that the search has reached.
type visit struct {
	from, event int   // the way to it
	sources     []int // the states from which an expected event leads here
	over        bool
}

// search visits every state of a world with up to -faults faults.
type search struct {
	setting
	visits []visit
	known  map[uint64]int
}

func (x *search) path(to int) (path []int) {
	for ; to > 0; to = x.visits[to].from {
		path = append(path, x.visits[to].event)
	}
	slices.Reverse(path)
	return path
}

func (x *search) replay(path []int) *world {
	w := newWorld(x.setting)
	for _, i := range path {
		if events[i].kind == fault {
			w.faults++
		}
		w.now = w.now.Add(20 * time.Second) // longer than the session's timeouts, which only a tick notices
		events[i].happen(w)
	}
	return w
}

func (x *search) describe(at int, problem string) string {
	var names []string
	for _, i := range x.path(at) {
		names = append(names, events[i].name)
	}
	return fmt.Sprintf("%s, with %+v, after: %s", problem, x.setting, strings.Join(names, "; "))
}

// run returns the first failure, or "".
func (x *search) run() (failure string) {
	at := 0
	defer func() {
		if broken := recover(); broken != nil {
			failure = x.describe(at, fmt.Sprint(broken))
		}
	}()
	x.visits = []visit{{}}
	x.known = map[uint64]int{newWorld(x.setting).key(): 0}
	for ; at < len(x.visits); at++ {
		path := x.path(at)
		w := x.replay(path)
		if problem := w.check(); problem != "" {
			return x.describe(at, problem)
		}
		x.visits[at].over = w.session.Status().Over()
		for i, e := range events {
			if e.possible(w, w.session) && (e.kind != fault || w.faults < *faults) {
				x.add(at, i, x.replay(append(path, i)).key())
			}
		}
	}
	if at = x.stuck(); at >= 0 {
		return x.describe(at, "the session never ends")
	}
	return ""
}

func (x *search) add(from, event int, key uint64) {
	to, known := x.known[key]
	if !known {
		to = len(x.visits)
		x.known[key] = to
		x.visits = append(x.visits, visit{from: from, event: event})
	}
	if events[event].kind == expected {
		x.visits[to].sources = append(x.visits[to].sources, from)
	}
}

// stuck returns the first state from which the expected events lead to no end, or -1.
func (x *search) stuck() int {
	var ending []int
	for at, v := range x.visits {
		if v.over {
			ending = append(ending, at)
		}
	}
	for ; len(ending) > 0; ending = ending[1:] {
		for _, at := range x.visits[ending[0]].sources {
			if !x.visits[at].over {
				x.visits[at].over = true
				ending = append(ending, at)
			}
		}
	}
	return slices.IndexFunc(x.visits, func(v visit) bool { return !v.over })
}

var seed = maphash.MakeSeed()

// key returns a hash of all that a world contains. Of a time, it matters only whether it is set.
func (w *world) key() uint64 {
	defer w.shared.freed.Store(w.shared.freed.Swap(0))
	return maphash.Bytes(seed, w.appendValue(make([]byte, 0, 1024), reflect.ValueOf(w).Elem()))
}

func (w *world) appendValue(key []byte, v reflect.Value) []byte {
	switch v.Kind() {
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[time.Time]() {
			t := (*time.Time)(unsafe.Pointer(v.UnsafeAddr()))
			return append(key, byte(t.Compare(time.Time{})))
		}
		for i := range v.NumField() {
			key = w.appendValue(key, v.Field(i))
		}
	case reflect.Pointer:
		if t := v.Type(); !v.IsNil() && (t == reflect.TypeFor[*Session]() || t == reflect.TypeFor[*Batch]()) {
			return w.appendValue(key, v.Elem())
		}
		return append(key, byte(min(v.Pointer(), 1)))
	case reflect.Slice:
		key = append(key, byte(v.Len()))
		for i := 0; v.Type().Elem().Kind() != reflect.Uint8 && i < v.Len(); i++ {
			key = w.appendValue(key, v.Index(i))
		}
	case reflect.Bool:
		if v.Bool() {
			return append(key, 1)
		}
		return append(key, 0)
	default:
		if v.CanInt() {
			return binary.AppendVarint(key, v.Int())
		}
		if v.CanUint() {
			return binary.AppendUvarint(key, v.Uint())
		}
	}
	return key
}

var settings = []setting{
	{small: true, delivery: true},
	{large: true, full: true, claimed: true},
	{large: true},
	{small: true, large: true, pieces: true},
	{large: true, pieces: true, full: true, claimed: true},
}

func TestEveryStateKeepsTheLedgerAndCanGoOn(t *testing.T) {
	for _, s := range settings {
		x := search{setting: s}
		if failure := x.run(); failure != "" {
			t.Error(failure)
		}
		t.Logf("%+v has %d states", s, len(x.visits))
	}
}

func TestEachRuleIsNeeded(t *testing.T) {
	for r := rule(1); r < rulesEnd; r <<= 1 {
		failure := ""
		for i := 0; i < len(settings) && failure == ""; i++ {
			x := search{setting: settings[i]}
			x.without = r
			failure = x.run()
		}
		if failure == "" {
			t.Errorf("nothing fails without rule %b", r)
		}
		t.Log(failure)
	}
}

func TestAnApplicationHearsOfTheLimitOfWholeMessages(t *testing.T) {
	held := len(firstHalf) - wire.FrameOverhead
	for limit, closes := range map[int]bool{held: false, held - 1: true} {
		w := newWorld(setting{})
		w.shared.Sizes.Whole = limit
		heard := string(bytes.Join(w.step(&Received{Bytes: firstHalf}).Frames, nil))
		if strings.Contains(heard, "incomplete messages of this connection exceed") != closes {
			t.Errorf("with a limit of %d, the application hears %q", limit, heard)
		}
	}
}
