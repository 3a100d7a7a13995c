package groups

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/session"
)

// kindContents requests a list of stored messages. The response has at least the first one, and
// ends before a message that cannot be read or would exceed contentsBytes.
const kindContents = "contents"

const (
	contentsBytes = 4 << 20
	partBytes     = 12 // the size of an encoded message.Part
)

var errRequest = errors.New("malformed request")

// Remote implements session.Contents.
func (r *Replica) Remote() bool { return !r.Current() }

// Content reads a stored message: from this node's replica if that has it, else from another.
func (r *Replica) Content(loc message.Loc, size uint32) ([]byte, error) {
	b, err := r.localContent(loc, size)
	if err == nil || r.Raft() == nil || errors.Is(err, store.ErrClosed) {
		return b, err
	}
	list, failure := r.FetchContents([]message.Part{{Loc: loc, Size: size}})
	switch {
	case failure == nil:
		return list[0], nil
	case errors.Is(err, ErrNoReplica):
		return nil, failure
	}
	return nil, err
}

// fetchDamaged reads stored messages for the store, which retries later and must not wait for long.
func (r *Replica) fetchDamaged(contents []message.Part) ([][]byte, error) {
	if r.Raft() == nil {
		return nil, errStarting
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*peer.DefaultTimeout)
	defer cancel()
	list, err := r.fetchContents(ctx, contents)
	if site := r.set.OtherSite(); err != nil && site != nil {
		list = site.Contents(context.Background(), r.ID, contents)
	}
	if len(list) == 0 {
		return nil, damage.ErrNoCopy
	}
	return list, nil
}

// localContent reads a stored message from this node's log. It reads no entry that this node has
// not applied: it might not be the committed one.
func (r *Replica) localContent(loc message.Loc, size uint32) ([]byte, error) {
	if !r.Local() || !r.hasApplied(loc.Index()) {
		return nil, ErrNoReplica
	}
	return r.State.Content(loc, size)
}

// hasApplied reports whether this node has applied an entry. It runs per delivery, so it takes the
// store's lock only for entries of the batch that is being applied.
func (r *Replica) hasApplied(index uint64) bool {
	if index <= r.State.Emitted() {
		return true
	}
	applied, _ := r.State.Applied()
	return index <= applied
}

// FetchContents implements session.Contents.
func (r *Replica) FetchContents(contents []message.Part) (list [][]byte, err error) {
	return r.fetchContents(context.Background(), contents)
}

// Contents reads several stored messages, from this node's replica or else from another.
func (r *Replica) Contents(ctx context.Context, contents []message.Part) (list [][]byte, err error) {
	for len(list) < len(contents) {
		rest := contents[len(list):]
		if b, err := r.localContent(rest[0].Loc, rest[0].Size); err == nil {
			list = append(list, b)
			continue
		}
		fetched, err := r.fetchContents(ctx, rest)
		if err != nil {
			return nil, err
		}
		list = append(list, fetched...)
	}
	return list, nil
}

// fetchContents reads stored messages from a replica. It returns at least the first one requested,
// but perhaps not all.
func (r *Replica) fetchContents(ctx context.Context, contents []message.Part) (list [][]byte, err error) {
	q := Request{Kind: kindContents, Body: appendParts(nil, contents)}
	for _, c := range contents {
		q.Index = max(q.Index, c.Loc.Index())
	}
	ctx, cancel := context.WithTimeout(ctx, FetchTimeout)
	defer cancel()
	rest, err := r.Fetch(ctx, q)
	for _, c := range contents {
		if int(c.Size) > len(rest) {
			break
		}
		list = append(list, rest[:c.Size:c.Size])
		rest = rest[c.Size:]
	}
	if err == nil && len(list) == 0 {
		err = errors.New("the response is too short")
	}
	if errors.Is(err, ErrLater) || foundDamage(err) {
		err = fmt.Errorf("%w: %w", damage.ErrNoCopy, err)
	}
	if err != nil {
		return nil, fmt.Errorf("fetch the message at entry %d: %w", contents[0].Loc.Index(), err)
	}
	return list, nil
}

// foundDamage reports whether a replica has failed because of a damaged file. A peer's error is only text.
func foundDamage(err error) bool {
	return err != nil && strings.Contains(err.Error(), damage.ErrNoCopy.Error())
}

func serveContents(r *Replica, body []byte) (response []byte, err error) {
	for i, c := range parseParts(body) {
		if c.Size > 4*contentsBytes || (i > 0 && len(response)+int(c.Size) > contentsBytes) {
			break
		}
		b, err := r.localContent(c.Loc, c.Size)
		if err != nil && i == 0 {
			return nil, err
		} else if err != nil {
			break
		}
		response = append(response, b...)
	}
	if response == nil {
		return nil, errRequest
	}
	return response, nil
}

func appendParts(dst []byte, parts []message.Part) []byte {
	for _, p := range parts {
		dst = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(dst, uint64(p.Loc)), p.Size)
	}
	return dst
}

func parseParts(b []byte) (parts []message.Part) {
	for p := range slices.Chunk(b[:len(b)-len(b)%partBytes], partBytes) {
		parts = append(parts, message.Part{Loc: message.Loc(binary.BigEndian.Uint64(p)), Size: binary.BigEndian.Uint32(p[8:])})
	}
	return parts
}

var storedQuery = NewQuery("stored", func(m *core.View, x session.Stored) bool { return x.In(m) })

// Has implements session.Contents. If no replica responds, the object counts as missing, so the
// client is refused as if it were creating it.
func (r *Replica) Has(x session.Stored) bool {
	there, _ := storedQuery.Ask(context.Background(), r.set, r.ID, x)
	return there
}

// View calls read with this group's state if this node has a replica, and reports whether it has.
func (r *Replica) View(read func(*core.View)) { r.set.View(r.ID, read) }
