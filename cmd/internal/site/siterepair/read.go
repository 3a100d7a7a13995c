package siterepair

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store/streams"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	pageBytes      = 1 << 20 // fits into a JSON body of the link
	namesPerLookup = 1024
	viewPause      = 5 * time.Millisecond
)

// request asks for the contents with some names, or else for a range of a stream.
type request struct {
	Primary string             `json:"primary"` // the cluster whose history has assigned the names and offsets
	Group   uint64             `json:"group"`
	Names   []core.ContentName `json:"names,omitempty"`
	Stream  uint64             `json:"stream,omitempty"`
	From    uint64             `json:"from,omitempty"`
	To      uint64             `json:"to,omitempty"`
	Skip    int                `json:"skip,omitempty"` // the bytes of the earlier pages
}

// page is a part of the response to a request. Without Data, the site cannot supply the messages.
type page struct {
	Data []byte `json:"data,omitempty"`
	More bool   `json:"more,omitempty"`
	Lost bool   `json:"lost,omitempty"` // no node of the site has the first message of the stream's range
	Sum  []byte `json:"sum,omitempty"`  // of the whole response, which can change between two pages
}

var pageQuery = groups.NewServedQuery[request, page]("link.repair")

func readPage(r *groups.Replica, q request) (page, error) {
	if len(q.Names) > namesPerLookup || q.Skip < 0 {
		return page{}, errors.New("malformed request for messages")
	}
	var data []byte
	if len(q.Names) > 0 {
		data = readContents(r, q.Names)
	} else {
		data, _ = r.State.Files().Copy(q.Stream, q.From, q.To, false, pageBytes/2) // the messages before an error are intact
	}
	sum := sha256.Sum256(data)
	data = data[min(q.Skip, len(data)):]
	lost := len(data) == 0 && hasLost(r.State.Files(), q)
	return page{Data: data[:min(len(data), pageBytes)], More: len(data) > pageBytes, Lost: lost, Sum: sum[:]}, nil
}

// hasLost reports whether a replica has asked all other nodes in vain for the first message of a request.
func hasLost(files *streams.Set, q request) bool {
	covers := func(l streams.Lack) bool { return l.Stream == q.Stream && l.From <= q.From && q.From < l.To }
	return slices.ContainsFunc(files.Missing(), covers) && !slices.ContainsFunc(files.Lacking(), covers)
}

// readContents concatenates the leading contents that this cluster can read.
func readContents(r *groups.Replica, names []core.ContentName) (data []byte) {
	locations := map[core.ContentName]message.Loc{}
	lowest, highest := names[0].Number, names[0].Number
	for _, name := range names {
		locations[name] = 0
		lowest, highest = min(lowest, name.Number), max(highest, name.Number)
	}
	r.View(func(m *core.View) {
		m.NamedContents(func(name core.ContentName, loc message.Loc) {
			if name.Number < lowest || name.Number > highest { // the group waits, and this is much faster than the map
				return
			}
			if _, wanted := locations[name]; wanted {
				locations[name] = loc
			}
		})
	})
	for _, name := range names {
		if locations[name] == 0 || (len(data) > 0 && len(data)+int(name.Size) > pageBytes) {
			break
		}
		content, err := r.Content(locations[name], name.Size)
		if err != nil {
			break
		}
		data = append(data, content...)
	}
	return data
}

// namesOf returns the names of the leading contents that have one. The contents are in log order. It never blocks on the
// state, because the group's apply goroutine may be waiting for the caller.
func namesOf(ctx context.Context, set *groups.Set, group uint64, contents []message.Part) []core.ContentName {
	contents = contents[:min(len(contents), namesPerLookup)]
	names := make([]core.ContentName, len(contents))
	places := map[message.Part]int{}
	for i, c := range contents {
		places[c] = i
	}
	note := func(name core.ContentName, loc message.Loc) {
		if loc < contents[0].Loc || loc > contents[len(contents)-1].Loc {
			return
		}
		if i, wanted := places[message.Part{Loc: loc, Size: name.Size}]; wanted {
			names[i] = name
		}
	}
	for !set.TryView(group, func(m *core.View) { m.NamedContents(note) }) && task.Sleep(ctx, viewPause) {
	}
	if end := slices.Index(names, core.ContentName{}); end >= 0 {
		return names[:end]
	}
	return names
}
