package groups

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// contentQuestion begins a request for a message; the group, the location and the size follow.
const contentQuestion = "\x00content"

// fetchTimeout is the time for one replica's answer.
const fetchTimeout = 2 * time.Second

// Content reads a stored message: from this node's replica if that has it, else from another.
func (r *Replica) Content(loc message.Loc, size uint32) ([]byte, error) {
	b, err := r.localContent(loc, size)
	if g := r.Raft(); err == nil || g == nil || g.HasReplica() && !errors.Is(err, ErrNoReplica) {
		return b, err
	}
	question := []byte(contentQuestion)
	for _, n := range []uint64{r.ID, uint64(loc), uint64(size)} {
		question = binary.BigEndian.AppendUint64(question, n)
	}
	status := r.Raft().Status()
	for _, id := range append([]uint64{status.Leader}, status.Voters...) {
		ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
		b, _ := r.set.node.Ask(ctx, id, question)
		if cancel(); len(b) == int(size) {
			return b, nil
		}
	}
	return nil, fmt.Errorf("group %d: no replica has returned the message at entry %d", r.ID, loc.Index())
}

// localContent reads no entry that this node has not applied: it might not be the committed one.
func (r *Replica) localContent(loc message.Loc, size uint32) ([]byte, error) {
	if applied, _ := r.State.Applied(); !r.Local() || loc.Index() > applied {
		return nil, ErrNoReplica
	}
	return r.State.Content(loc, size)
}

// View is Set.View for this group.
func (r *Replica) View(read func(*core.Machine)) { r.set.View(r.ID, read) }

// Answer answers another node's question about a group, and reports whether it was one.
func (s *Set) Answer(question []byte) (answer []byte, known bool) {
	q, ok := bytes.CutPrefix(question, []byte(contentQuestion))
	if !ok || len(q) != 24 {
		return nil, false
	}
	if r := s.Replica(binary.BigEndian.Uint64(q)); r != nil {
		answer, _ = r.localContent(message.Loc(binary.BigEndian.Uint64(q[8:])), uint32(binary.BigEndian.Uint64(q[16:])))
	}
	return answer, true
}
