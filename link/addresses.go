package link

import (
	"context"
	"slices"
)

// SetAddresses replaces the addresses of the primary's nodes while the Link runs. An empty list is
// ignored.
func (l *Link) SetAddresses(list []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(list) == 0 || slices.Equal(list, l.wanted) {
		return
	}
	l.wanted = slices.Clone(list)
	if l.interrupt != nil {
		l.interrupt()
	}
}

// addresses returns the current addresses of the primary's nodes. Do not change the slice.
func (l *Link) addresses() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.wanted
}

// readdress gives the primary's newest addresses to the goroutines that read its log and send
// heartbeats, while none of them runs. The returned context ends with the next change of addresses.
func (l *Link) readdress(ctx context.Context) (context.Context, context.CancelFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ctx, l.interrupt = context.WithCancel(ctx)
	if slices.Equal(l.wanted, l.o.Addresses) {
		return ctx, l.interrupt
	}
	sources := make([]SourceNode, len(l.wanted))
	told := make([]failure, len(l.wanted))
	for i, address := range l.wanted {
		sources[i].Address = address
		if was := slices.Index(l.o.Addresses, address); was >= 0 {
			sources[i] = l.sources[was]
			told[i] = l.told[was]
		}
	}
	l.o.Addresses = l.wanted
	l.shared.addresses = l.wanted
	l.sources = sources
	l.told = told
	for _, f := range l.all() {
		f.at = f.at % len(l.wanted)
		f.round = nil
		f.tries = 0
	}
	l.shared.view.forgetAddresses()
	return ctx, l.interrupt
}

// forgetAddresses drops what is recorded about the primary's nodes by their index in the address
// list, because that list has changed.
func (v *view) forgetAddresses() {
	v.mu.Lock()
	defer v.mu.Unlock()
	clear(v.paths)
	for _, g := range v.groups {
		g.prover = 0
		clear(g.byAddress)
		clear(g.direct)
	}
}
