package node

import (
	"context"
	"encoding/json"
	"log/slog"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/groups"
	"github.com/understudy-mq/understudy/core/store/streams"
)

const (
	// streamLook is the time between looks whether files of streams are lacking.
	streamLook = 5 * time.Second
	// streamAgain is the time after which others are asked again for what nobody had.
	streamAgain = time.Minute
	// streamPart is about how much one node asks another for at once, in bytes.
	streamPart = 4 << 20
	// streamTimeout is how long another node may take for it.
	streamTimeout = 10 * time.Second
)

// unreadable is the answer of a node that has messages and cannot read them. They are not lost by that.
var unreadable = []byte("unreadable")

// streamQuestion asks another node for messages of a stream. The answer is theirs as they lie in its files, nothing where it lacks them too.
type streamQuestion struct {
	Want   string `json:"want"` // wantStream
	Group  uint64 `json:"group"`
	Stream uint64 `json:"stream"`
	From   uint64 `json:"from"`
	To     uint64 `json:"to"`
	Newest bool   `json:"newest,omitempty"`
}

const wantStream = "stream"

// streamFetcher copies missing messages of streams from other nodes, and serves their requests.
type streamFetcher struct {
	groups *groups.Set
	log    *slog.Logger
	woken  chan struct{}
}

// answer answers a streamQuestion; false if it is none.
func (f *streamFetcher) answer(text []byte) (answer []byte, about bool) {
	var q streamQuestion
	if json.Unmarshal(text, &q) != nil || q.Want != wantStream {
		return nil, false
	}
	g, ok := f.groups.Local(q.Group)
	if !ok {
		return nil, true
	}
	answer, err := g.State.Files().Copy(q.Stream, q.From, q.To, q.Newest, streamPart)
	if err != nil {
		f.log.Warn("another node cannot have messages of a stream", "group", q.Group, "error", err)
		if len(answer) == 0 {
			return unreadable, true
		}
	}
	return answer, true
}

// wake says that a reader waits for messages that this node has not.
func (f *streamFetcher) wake() {
	select {
	case f.woken <- struct{}{}:
	default:
	}
}

// Run gets from other nodes what this one lacks of streams: it came by a snapshot, which carries none, or has lost a file.
func (f *streamFetcher) Run(ctx context.Context) {
	again := time.NewTicker(streamAgain)
	defer again.Stop()
	for {
		select {
		case <-f.woken:
		case <-again.C:
			for _, replica := range f.groups.Locals() {
				replica.State.Files().AskAgain()
			}
		case <-time.After(streamLook):
		case <-ctx.Done():
			return
		}
		for f.fetch(ctx) {
			continue // what is wanted most may have changed
		}
	}
}

// fetch gets one part; false if there is none, or nobody to ask now.
func (f *streamFetcher) fetch(ctx context.Context) bool {
	group, l, some := f.nextGap()
	if !some {
		return false
	}
	files := group.State.Files()
	question, err := json.Marshal(streamQuestion{Want: wantStream, Group: group.ID, Stream: l.Stream, From: l.From, To: l.To, Newest: !l.Wanted})
	if err != nil {
		return false
	}
	silent := false
	for _, peer := range f.groups.Members() {
		if peer == f.groups.Self() {
			continue
		}
		answer, err := f.ask(ctx, peer, question)
		if err != nil {
			f.log.Debug("a node does not say what it has of a stream", "node", peer, "error", err)
			silent = true
			continue
		}
		if len(answer) == 0 {
			continue
		}
		if err := files.Fill(l.Stream, answer); err != nil {
			f.log.Warn("messages of a stream cannot be taken from another node", "node", peer, "error", err)
			silent = true
			continue
		}
		return true
	}
	if !silent {
		f.log.Error("messages of a stream are on no node", "group", group.ID, "stream", l.Stream, "from", l.From, "to", l.To-1)
		files.Lost(l)
	}
	return !silent
}

func (f *streamFetcher) ask(ctx context.Context, peer uint64, question []byte) ([]byte, error) {
	ctx, stop := context.WithTimeout(ctx, streamTimeout)
	defer stop()
	return f.groups.Node().Ask(ctx, peer, question)
}

// nextGap is what is to be fetched next.
func (f *streamFetcher) nextGap() (group *groups.Replica, l streams.Lack, some bool) {
	for _, replica := range f.groups.Locals() {
		if list := replica.State.Files().Lacking(); len(list) > 0 && (!some || list[0].Wanted && !l.Wanted) {
			group, l, some = replica, list[0], true // they are in order
		}
	}
	return group, l, some
}
