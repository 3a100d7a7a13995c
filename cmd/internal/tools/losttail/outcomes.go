package losttail

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store"
)

// tailKey identifies an unreplicated publish by its log entry and its number among the entry's
// publishes.
type tailKey struct {
	group, index uint64
	number       int
}

// tailOutcome records what happened to an unreplicated message. Its yes-or-no strings are api.Yes,
// api.No or api.Unknown.
type tailOutcome struct {
	vhost     string
	loc       message.Loc
	copies    []queued
	surviving string           // whether the new primary has or had the message
	repeats   bool             // an earlier publish of the tail has the same dedup id or sequence
	identity  *api.LostPublish // nil if no other cluster can recognise the publish
}

// queued is the copy of a message in one queue of the former primary.
type queued struct {
	Queue    string `json:"queue"`
	Consumed string `json:"consumed"`
}

// missing reports whether a message's copy needs recovery: it is not known to be consumed, to be on
// the new primary, or to be a duplicate.
func (f *tailOutcome) missing(c queued) bool {
	return c.Consumed != api.Yes && f.surviving != api.Yes && !f.repeats
}

// consumed returns the answer for all copies together: yes only if every copy was consumed.
func (f *tailOutcome) consumed() string {
	for _, answer := range []string{api.No, api.Unknown} {
		if slices.ContainsFunc(f.copies, func(c queued) bool { return c.Consumed == answer }) {
			return answer
		}
	}
	return api.Yes
}

// askNewPrimary queries which of the unreplicated publishes the new primary has accepted too, and
// records that in their outcomes.
func (t *Tail) askNewPrimary(c *adminclient.Client) error {
	var open []*tailOutcome
	for _, f := range t.outcomes {
		if f.identity != nil {
			open = append(open, f)
		}
	}
	for chunk := range slices.Chunk(open, api.LostPublishesMax) {
		list := make([]*api.LostPublish, len(chunk))
		for i, f := range chunk {
			list[i] = f.identity
		}
		b, err := c.Do(http.MethodPost, "/api/link/publishes", list)
		if err != nil {
			return err
		}
		var answers []string
		if err := json.Unmarshal(b, &answers); err != nil || len(answers) != len(chunk) {
			return fmt.Errorf("unexpected response from %s", c.URL)
		}
		for i, f := range chunk {
			f.surviving = answers[i]
		}
	}
	return nil
}

// groupReplay replays one Raft group of the former primary to find out which unreplicated messages
// were consumed there.
type groupReplay struct {
	m         *core.Machine
	cut, base uint64 // indexes of the last replicated entry, and of the checkpoint that the replay starts from

	outcomes   map[tailKey]*tailOutcome
	earlyVhost string // of the latest entry.AttachEarly, to which provisional session ids refer
	identities map[string]bool
	inFlight   map[tailChannel]map[uint64]tailDelivery // unsettled deliveries, by channel and delivery tag
	acked      map[tailCopy]bool
	unsure     map[message.Loc]bool // delivered messages, which may have been consumed even without an ack
}

type tailChannel struct {
	session uint64
	number  uint16
}

// tailCopy is a message in one queue.
type tailCopy struct {
	queue string
	loc   message.Loc
}

type tailDelivery struct {
	tailCopy
	noAck bool
}

// findOutcomes replays the former primary's log, and stores the outcome of each unreplicated
// publish in t.outcomes.
func (t *Tail) findOutcomes() error {
	outcomes := map[tailKey]*tailOutcome{}
	groups := map[uint64]*groupReplay{}
	from := map[uint64]uint64{}
	for group, cut := range t.cuts {
		m, base, err := t.stateBefore(group, cut)
		if err != nil {
			return err
		}
		from[group] = min(cut, base)
		groups[group] = &groupReplay{
			m: m, cut: cut, base: base, outcomes: outcomes, identities: map[string]bool{},
			inFlight: map[tailChannel]map[uint64]tailDelivery{}, acked: map[tailCopy]bool{}, unsure: map[message.Loc]bool{},
		}
	}
	if err := t.each(from, func(r *record) error { return groups[r.Group].entry(r) }); err != nil {
		return err
	}
	for group, s := range groups {
		s.conclude(group)
	}
	t.from = from
	t.outcomes = outcomes
	return nil
}

// stateBefore loads a group's newest state at or before the cut, from the store or an image of it.
// If there is none it loads the store, which cannot show what happened before its checkpoint.
func (t *Tail) stateBefore(group, cut uint64) (*core.Machine, uint64, error) {
	best := filepath.Join(t.data, datadir.StoreDir)
	newest := uint64(0)
	for _, dir := range t.stores {
		if at, err := store.Checkpointed(t.fs, dir, []uint64{group}); err == nil &&
			newest < at[group] && t.starts[group] <= at[group] && at[group] <= cut {
			best, newest = dir, at[group]
		}
	}
	return store.Study(t.fs, best, group)
}

// entry notes the publishes and settlements of an entry, and applies it.
func (s *groupReplay) entry(r *record) error {
	var publishes []*entry.Publish
	err := commandsOf(r, func(cmd entry.Command) error {
		switch x := cmd.(type) {
		case *entry.AttachEarly:
			s.earlyVhost = x.Vhost
		case *entry.Publish:
			if r.Index > s.cut {
				s.outcomes[tailKey{r.Group, r.Index, len(publishes)}] = s.begin(r, x)
				publishes = append(publishes, x)
			}
		case *entry.PullAccept:
			if r.Index > s.cut {
				s.outcomes[tailKey{r.Group, r.Index, len(publishes)}] = s.beginPulled(r, x)
				publishes = append(publishes, nil)
			}
		case *entry.Settle:
			s.settle(x)
		case *entry.Written:
			s.eachInFlight(x.Ref, 0, x.Tag, func(d tailDelivery) bool {
				s.acked[d.tailCopy] = s.acked[d.tailCopy] || d.noAck
				return d.noAck
			})
		}
		return nil
	})
	if err == nil && r.Index > s.base {
		err = s.apply(r)
	}
	for i, x := range publishes { // routed after the apply, because the entry may declare their queues
		if x != nil {
			s.route(s.outcomes[tailKey{r.Group, r.Index, i}], x)
		}
	}
	return err
}

// begin returns a publish's initial outcome, with its location in the log and the deduplication
// identity by which another cluster can recognise it.
func (s *groupReplay) begin(r *record, x *entry.Publish) *tailOutcome {
	offset := reflect.ValueOf(x.Record).Pointer() - reflect.ValueOf(r.Data).Pointer() // commands point into the entry
	f := &tailOutcome{surviving: api.Unknown, loc: message.NewLoc(r.Index, int(offset))}
	session, known := s.m.SessionByID(x.Session)
	f.vhost = session.Vhost
	if entry.IsProvisional(x.Session) {
		f.vhost = s.earlyVhost
	} else if !known {
		if all := s.m.Vhosts(); len(all) == 1 {
			f.vhost = all[0].Name
		}
	}
	// An AMQP 1.0 link reuses its deduplication IDs. If First is set, this ID may also have named
	// another message.
	if session.Key == "" || x.First || (len(x.DedupID) == 0 && x.Sequence == 0) {
		return f
	}
	f.identity = &api.LostPublish{
		Vhost: f.vhost, User: session.User, Owner: session.Owner, Key: session.Key, Session: session.ID,
		DedupID: append([]byte(nil), x.DedupID...), Publisher: append([]byte(nil), x.Publisher...), Sequence: x.Sequence,
	}
	id := fmt.Sprintf("%d %q %q %d", x.Session, x.DedupID, x.Publisher, x.Sequence)
	f.repeats = s.identities[id]
	s.identities[id] = true
	return f
}

// beginPulled returns the initial outcome, including the queue, of a message pulled from another
// fragment.
func (s *groupReplay) beginPulled(r *record, x *entry.PullAccept) *tailOutcome {
	f := s.begin(r, publishOf(x))
	vhost, queue := s.m.PullDestination(x)
	f.vhost = vhost
	f.copies = []queued{{Queue: cmp.Or(queue, unplaced)}}
	id := fmt.Sprint("pulled ", x.Vhost, x.From, x.Sequence)
	f.repeats = s.identities[id]
	s.identities[id] = true
	return f
}

// route finds the queues of a publish.
func (s *groupReplay) route(f *tailOutcome, x *entry.Publish) {
	queues, err := s.m.Destinations(f.vhost, x.Record)
	switch {
	case len(x.Queue) > 0:
		queues = []string{string(x.Queue)}
	case err != nil || len(queues) == 0:
		queues = []string{unplaced}
	}
	for _, queue := range queues {
		f.copies = append(f.copies, queued{Queue: queue})
	}
}

// apply applies a log entry, and records its deliveries of unreplicated messages.
func (s *groupReplay) apply(r *record) error {
	var fx core.Effects
	if err := s.m.Apply(r.Index, r.Data, &fx); err != nil {
		return fmt.Errorf("read the former primary's state: %w", err)
	}
	for i := range fx.List {
		e := &fx.List[i]
		if e.Kind != core.EffectDelivered && e.Kind != core.EffectGot {
			continue
		}
		channel := tailChannel{e.Session, e.Channel}
		delete(s.inFlight[channel], e.Tag) // a channel that is opened again reuses tags
		if e.Loc.Index() <= s.cut {
			continue
		}
		if s.inFlight[channel] == nil {
			s.inFlight[channel] = map[uint64]tailDelivery{}
		}
		s.inFlight[channel][e.Tag] = tailDelivery{tailCopy{s.m.DeliveryQueue(e.Session, e.Channel, e.Tag), e.Loc}, e.NoAck}
		s.unsure[e.Loc] = true
	}
	return nil
}

func (s *groupReplay) settle(x *entry.Settle) {
	first, last := x.First, max(x.First, x.Last)
	if x.Multiple {
		if first, last = 0, x.Last; last == 0 {
			last = ^uint64(0)
		}
	}
	s.eachInFlight(x.Ref, first, last, func(d tailDelivery) bool {
		if !d.noAck {
			s.acked[d.tailCopy] = x.Outcome.Fate() == entry.Accepted
		}
		return !d.noAck
	})
}

// eachInFlight visits a channel's deliveries in a range of tags, and forgets those that are done.
func (s *groupReplay) eachInFlight(ref entry.Ref, first, last uint64, visit func(tailDelivery) (done bool)) {
	inFlight := s.inFlight[tailChannel{ref.Session, ref.Channel}]
	if first == last {
		if d, ok := inFlight[first]; ok && visit(d) {
			delete(inFlight, first)
		}
		return
	}
	for tag, d := range inFlight {
		if first <= tag && tag <= last && visit(d) {
			delete(inFlight, tag)
		}
	}
}

// conclude decides, at the end of the log, which messages of a group were consumed. An
// acknowledgement counts only if the message is gone: its transaction may have been rolled back.
func (s *groupReplay) conclude(group uint64) {
	remaining := map[tailCopy]bool{}
	fragmented := map[string]bool{}
	for _, v := range s.m.Fragments() {
		fragmented[v.Name] = true
	}
	s.m.EachQueued(func(queue string, loc message.Loc) {
		if loc.Index() > s.cut {
			remaining[tailCopy{queue, loc}] = true
		}
	})
	for _, inFlight := range s.inFlight {
		for _, d := range inFlight {
			if d.noAck { // a no-ack delivery is logged after it is sent, so the client may have it
				delete(remaining, d.tailCopy)
			}
		}
	}
	for key, f := range s.outcomes {
		for i := 0; key.group == group && i < len(f.copies); i++ {
			c := &f.copies[i]
			switch at := (tailCopy{c.Queue, f.loc}); {
			case remaining[at]:
				c.Consumed = api.No
			case s.acked[at]:
				c.Consumed = api.Yes
			case s.m.Link().Role == core.RoleStandby: // a replay reports no deliveries
				c.Consumed = api.Unknown
			case key.index <= s.base || s.unsure[f.loc] || fragmented[f.vhost]: // another fragment may have pulled the message
				c.Consumed = api.Unknown
			default:
				c.Consumed = api.No
			}
		}
	}
}
