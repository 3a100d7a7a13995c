package streams

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	stored "github.com/understudy-mq/understudy/core/store/streams"
	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// streamInterval is the interval between checks for missing stream messages.
	streamInterval = 5 * time.Second
	// streamAgain is the time after which messages that no node had are requested again.
	streamAgain = time.Minute
	// streamPart is the approximate size of one response, in bytes. It is less on a small disk.
	streamPart = 4 << 20
	// streamTimeout limits one request to another node for missing stream messages.
	streamTimeout = 10 * time.Second
)

// unreadable is the response of a node that has the messages but cannot read them. They are not
// lost.
var unreadable = []byte("unreadable")

// streamQuestion requests messages of a stream from another node. The response has them in the
// format of its files, and is empty if that node is missing them too.
type streamQuestion struct {
	Group  uint64 `json:"group"`
	Stream uint64 `json:"stream"`
	From   uint64 `json:"from"`
	To     uint64 `json:"to"`
	Newest bool   `json:"newest,omitempty"`
}

var streamMethod = peer.Method[streamQuestion, []byte]{Name: "stream", Timeout: streamTimeout}

// Fetcher copies missing messages of streams from other nodes, and serves their requests.
type Fetcher struct {
	groups    *groups.Set
	disk      *diskspace.Account
	log       *slog.Logger
	woken     task.Signal // a reader waits for missing messages
	retried   time.Time   // when lost messages were last requested again
	allowance int64       // see renewAllowance

	unsaved []*groups.Replica // have fetched messages since their last checkpoint
}

// NewFetcher returns a Fetcher, and registers its handlers for the other nodes.
func NewFetcher(set *groups.Set, disk *diskspace.Account, log *slog.Logger) *Fetcher {
	f := &Fetcher{groups: set, disk: disk, log: log, woken: task.NewSignal()}
	set.Serve(kindComplete, f.serveComplete)
	streamMethod.Serve(set.Peers(), f.answer)
	return f
}

// Task returns the task that copies missing messages.
func (f *Fetcher) Task() task.Task {
	return task.Task{Name: "missing messages of streams", Interval: streamInterval, Wake: f.woken, Step: f.step}
}

// Wake makes the task run, because a reader waits for missing messages. It never blocks.
func (f *Fetcher) Wake() { f.woken.Wake() }

// answer returns the stream messages that another node has requested.
func (f *Fetcher) answer(q streamQuestion) []byte {
	g, ok := f.groups.Local(q.Group)
	if !ok {
		return nil
	}
	answer, err := g.State.Files().Copy(q.Stream, q.From, q.To, q.Newest, int(min(streamPart, f.disk.Read().Unit()/2)))
	if err != nil {
		f.log.Warn("cannot read stream messages that another node requested", "group", q.Group, "error", err)
		if len(answer) == 0 {
			return unreadable
		}
	}
	return answer
}

// kindComplete asks a replica whether it has all messages of its streams. The response is empty, or a
// list of streamGap if the replica lacks only messages that no node had when it asked.
const kindComplete = "streams complete"

// streamGap is a range of a stream's offsets that a replica lacks: From <= offset < To.
type streamGap struct {
	Stream uint64 `json:"stream"`
	From   uint64 `json:"from"`
	To     uint64 `json:"to"`
}

func (f *Fetcher) serveComplete(r *groups.Replica, _ []byte) ([]byte, error) {
	if r.Raft().Status().Durability.Doubtful {
		return nil, errors.New("the replica may have lost entries, and is catching up")
	}
	var missing uint64
	for _, l := range r.State.Files().Lacking() {
		missing += l.To - l.From
	}
	if missing > 0 {
		f.woken.Wake()
		return nil, fmt.Errorf("%d messages of streams are still to be copied", missing)
	}
	var gaps []streamGap
	for _, l := range r.State.Files().Missing() {
		gaps = append(gaps, streamGap{l.Stream, l.From, l.To})
	}
	if len(gaps) == 0 {
		return nil, nil
	}
	return json.Marshal(gaps)
}

// MayRetire returns nil if a group's streams do not depend on the replica at node from: a majority
// of the other voters has all their messages, and no other voter is known to lack any.
func (f *Fetcher) MayRetire(ctx context.Context, group, from uint64) error {
	r := f.groups.Replica(group)
	if r == nil {
		return groups.ErrNoReplica
	}
	return mayRetire(f.groups.Status(group).Voters, from, func(node uint64) (gaps []streamGap, err error) {
		response, err := r.FetchFrom(ctx, node, groups.Request{Kind: kindComplete})
		if err == nil && len(response) > 0 {
			err = json.Unmarshal(response, &gaps)
		}
		return gaps, err
	})
}

// mayRetire implements MayRetire. gapsAt returns a node's response to kindComplete.
func mayRetire(voters []uint64, from uint64, gapsAt func(node uint64) ([]streamGap, error)) error {
	others := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool { return id == from })
	complete := 0
	var gaps []streamGap
	for _, id := range others {
		if list, err := gapsAt(id); err == nil {
			complete++
			gaps = append(gaps, list...)
		} else if !errors.Is(err, groups.ErrLater) {
			return err
		}
	}
	if complete <= len(others)/2 {
		return fmt.Errorf("only %d of %d replicas have confirmed that they have all messages of streams", complete, len(others))
	}
	if len(gaps) == 0 {
		return nil
	}
	// The voters may have given up on messages that the node has, because they asked while it was
	// replaying its log.
	own, err := gapsAt(from)
	if err != nil || slices.ContainsFunc(gaps, func(gap streamGap) bool { return !gap.within(own) }) {
		return fmt.Errorf("node %d may have messages of streams that the other replicas lack", from)
	}
	return nil
}

// within reports whether each offset of the gap is in one of the gaps of a list.
func (g streamGap) within(list []streamGap) bool {
	for g.From < g.To {
		at := slices.IndexFunc(list, func(x streamGap) bool { return x.Stream == g.Stream && x.From <= g.From && g.From < x.To })
		if at < 0 {
			return false
		}
		g.From = list[at].To
	}
	return true
}

// step copies missing stream messages from other nodes. They are missing after a snapshot, which
// has none, or the loss of a file.
func (f *Fetcher) step(ctx context.Context) error {
	if time.Since(f.retried) >= streamAgain {
		f.retried = time.Now()
		for _, replica := range f.groups.Locals() {
			replica.State.Files().ReadAgain()
			replica.State.Files().AskAgain()
		}
	}
	f.renewAllowance()
	for f.fetch(ctx) { // the most urgent gap may have changed
		if f.allowance <= 0 {
			task.Sleep(ctx, time.Second)
			f.renewAllowance()
		}
	}
	f.unsaved = slices.DeleteFunc(f.unsaved, func(r *groups.Replica) bool { return !r.Local() || Save(ctx, r) })
	return nil
}

// renewAllowance limits the bytes that are fetched without a pause. The log needs about a second to
// notice that the disk fills, and to free its consumed messages.
func (f *Fetcher) renewAllowance() { f.allowance = f.disk.Read().Free / 4 }

// fetch copies one range of missing stream messages from another node. It returns false if none is
// missing or no node responds.
func (f *Fetcher) fetch(ctx context.Context) bool {
	group, l, some := f.nextGap()
	if !some {
		return false
	}
	files := group.State.Files()
	question := streamQuestion{Group: group.ID, Stream: l.Stream, From: l.From, To: l.To, Newest: !l.Wanted}
	silent := false
	status := f.groups.Status(group.ID)
	for _, id := range slices.Concat(status.Voters, status.Learners) {
		if id == f.groups.Self() {
			continue
		}
		answer, err := streamMethod.Call(ctx, f.groups.Peers(), id, question)
		if err != nil {
			f.log.Debug("a node did not answer a request for stream messages", "node", id, "error", err)
			silent = true
			continue
		}
		if len(answer) == 0 {
			continue
		}
		if err := f.fill(ctx, group, l.Stream, answer); err != nil {
			f.log.Warn("cannot store stream messages from another node", "node", id, "error", err)
			silent = true
			continue
		}
		return true
	}
	if f.fillOwn(ctx, group) {
		return true
	}
	if site := f.groups.OtherSite(); site != nil {
		answer, later := site.Stream(ctx, group.ID, l.Stream, l.From, l.To)
		if len(answer) > 0 {
			return f.fill(ctx, group, l.Stream, answer) == nil
		}
		silent = silent || later
	}
	if !silent {
		f.log.Error("stream messages are lost: no node has them", "group", group.ID, "stream", l.Stream, "from", l.From, "to", l.To-1)
		files.Lost(l)
	}
	return !silent
}

// fill stores fetched messages in reserved space.
func (f *Fetcher) fill(ctx context.Context, group *groups.Replica, stream uint64, part []byte) error {
	bytes := int64(len(part))
	release, err := f.disk.TryReserveCopy(0, bytes)
	if err != nil {
		return err
	}
	defer release()
	f.allowance -= bytes
	f.disk.AwaitBorrowed(ctx, bytes)
	if err := group.State.Files().Fill(stream, part); err != nil {
		return err
	}
	if !slices.Contains(f.unsaved, group) {
		f.unsaved = append(f.unsaved, group)
	}
	return nil
}

// fillOwn fills a replica's gaps from the node's own files, and reports whether it has found any message.
func (f *Fetcher) fillOwn(ctx context.Context, group *groups.Replica) (found bool) {
	err := group.State.FillOwnGaps(func(stream uint64, part []byte) error {
		err := f.fill(ctx, group, stream, part)
		found = found || err == nil
		return err
	})
	if err != nil {
		f.log.Warn("cannot restore stream messages from this node's files", "group", group.ID, "error", err)
	}
	return found
}

// nextGap returns the range of missing stream messages to fetch first.
func (f *Fetcher) nextGap() (group *groups.Replica, l stored.Lack, some bool) {
	for _, replica := range f.groups.Locals() {
		if list := replica.State.Files().Lacking(); len(list) > 0 && (!some || (list[0].Wanted && !l.Wanted)) {
			// Lacking returns a replica's most urgent range of missing stream messages first.
			group = replica
			l = list[0]
			some = true
		}
	}
	return group, l, some
}
