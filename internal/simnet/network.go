package simnet

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// Network connects named machines. Each has one address, and its name resolves to that address.
type Network struct {
	mu       sync.Mutex // guards every field of this package's types
	machines map[string]*machine
	byIP     map[netip.Addr]*machine
	paths    map[[2]*machine]*path
	streams  map[*stream]struct{} // the streams whose receiving end is open
	changed  signal               // notified when a path opens or closes
	delay    time.Duration        // the initial delay of new paths
}

// machine is a simulated computer. It outlasts the processes (Hosts) that run on it.
type machine struct {
	ip       netip.Addr
	host     *Host // nil while nothing runs
	off      bool  // it has no power, and answers nothing
	lastPort uint16
}

// path is one direction between two machines.
type path struct {
	from, to *machine
	cuts     int
	delay    time.Duration

	packetLimits []int // the sizes above which a write does not arrive
	losses       []*loss

	limits    []int     // of the bandwidth, in bytes per second
	busyUntil time.Time // when the last queued segment leaves
	enqueued  uint64    // the number of the last queued segment
}

func (p *path) open() bool { return p.cuts == 0 && !p.from.off && !p.to.off }

// New returns a network in which data takes the given time from one machine to another.
func New(delay time.Duration) *Network {
	return &Network{
		machines: map[string]*machine{},
		byIP:     map[netip.Addr]*machine{},
		paths:    map[[2]*machine]*path{},
		streams:  map[*stream]struct{}{},
		delay:    delay,
	}
}

// machine returns the machine with a name, which it adds if necessary.
func (n *Network) machine(name string) *machine {
	m := n.machines[name]
	if m == nil {
		number := len(n.machines) + 1
		m = &machine{ip: netip.AddrFrom4([4]byte{10, 0, byte(number >> 8), byte(number)})}
		n.machines[name] = m
		n.byIP[m.ip] = m
	}
	return m
}

func (n *Network) path(from, to *machine) *path {
	key := [2]*machine{from, to}
	p := n.paths[key]
	if p == nil {
		p = &path{from: from, to: to}
		if from != to {
			p.delay = n.delay
		}
		n.paths[key] = p
	}
	return p
}

// SetDelay sets the network latency in one direction. Data that is already under way keeps its
// arrival time.
func (n *Network) SetDelay(from, to string, delay time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.path(n.machine(from), n.machine(to)).delay = delay
}

// Delay returns the network latency in one direction.
func (n *Network) Delay(from, to string) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.path(n.machine(from), n.machine(to)).delay
}

// Cut stops all traffic in one direction until heal is called. Cuts may overlap: the direction is
// open once each has been healed. Further calls of heal do nothing.
func (n *Network) Cut(from, to string) (heal func()) {
	count := func(cuts int) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.changePaths(func() { n.path(n.machine(from), n.machine(to)).cuts += cuts })
	}
	count(1)
	return sync.OnceFunc(func() { count(-1) })
}

// LimitPackets stalls a connection in one direction at its first write of more than a number of bytes, as a
// wrong MTU does. The data arrives after lift. Further calls of lift do nothing.
func (n *Network) LimitPackets(from, to string, bytes int) (lift func()) {
	change := func(edit func([]int) []int) {
		n.mu.Lock()
		defer n.mu.Unlock()
		p := n.path(n.machine(from), n.machine(to))
		n.changePaths(func() { p.packetLimits = edit(p.packetLimits) })
	}
	change(func(limits []int) []int { return append(limits, bytes) })
	return sync.OnceFunc(func() {
		change(func(limits []int) []int {
			i := slices.Index(limits, bytes)
			return slices.Delete(limits, i, i+1)
		})
	})
}

func (p *path) drops(bytes int) bool {
	return len(p.packetLimits) > 0 && bytes > slices.Min(p.packetLimits)
}

// Reaches reports whether data of any size can travel from one machine to another.
func (n *Network) Reaches(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.path(n.machine(from), n.machine(to))
	return p.open() && len(p.packetLimits) == 0
}

// Partition cuts both directions between each machine of one side and each machine of the other.
func (n *Network) Partition(side, other []string) (heal func()) {
	var heals []func()
	for _, a := range side {
		for _, b := range other {
			heals = append(heals, n.Cut(a, b), n.Cut(b, a))
		}
	}
	return func() {
		for _, heal := range heals {
			heal()
		}
	}
}

// Reset breaks the connections between two machines, as a firewall that loses its state does.
func (n *Network) Reset(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	there := n.path(n.machine(a), n.machine(b))
	back := n.path(n.machine(b), n.machine(a))
	for s := range n.streams {
		if s.path == there || s.path == back {
			s.receiver.fail(errReset)
		}
	}
}

// changePaths cuts or restores traffic between machines. Data that has arrived before the change
// stays readable, and data that was held up is sent again when its direction is restored.
func (n *Network) changePaths(change func()) {
	now := replay.TrueNow()
	var stalled []*stream
	for s := range n.streams {
		s.advance(now)
		if !s.path.open() {
			stalled = append(stalled, s)
		}
	}
	change()
	var limited []*path
	for _, s := range stalled {
		if !s.path.open() {
			continue
		}
		s.resend(now)
		if s.path.limited() && !slices.Contains(limited, s.path) {
			limited = append(limited, s.path)
		}
	}
	for _, p := range limited {
		n.requeue(p)
	}
	for s := range n.streams {
		s.changed.notify()
	}
	n.changed.notify()
}

// signal wakes all goroutines that wait for a change.
type signal struct{ waiting chan struct{} }

func (s *signal) notify() {
	if s.waiting != nil {
		close(s.waiting)
		s.waiting = nil
	}
}

// next returns a channel that the next notify closes.
func (s *signal) next() <-chan struct{} {
	if s.waiting == nil {
		s.waiting = make(chan struct{})
	}
	return s.waiting
}

// wait releases the network's mutex until a signal, a time, or the end of done. A zero time and a
// nil channel never end the wait.
func (n *Network) wait(s *signal, until time.Time, done <-chan struct{}) {
	changed := s.next()
	n.mu.Unlock()
	defer n.mu.Lock()
	var due <-chan time.Time
	if !until.IsZero() {
		timer := time.NewTimer(timeUntil(until))
		defer timer.Stop()
		due = timer.C
	}
	select {
	case <-changed:
	case <-due:
	case <-done:
	}
}

// earlier returns the earlier of two times, of which a zero one means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

func passed(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }

// timeUntil is like time.Until. The network keeps true time, because the clocks of its processes
// may drift. A timer runs on its process's clock, so a waiter must check the time again.
func timeUntil(t time.Time) time.Duration { return t.Sub(replay.TrueNow()) }
