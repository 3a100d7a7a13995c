package migration

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration/agreed"
)

// RecordStore keeps the last agreed definitions of a vhost.
type RecordStore interface {
	Load(context.Context) ([]api.AgreedPart, error)
	// Save replaces the parts that Load has returned, or that the last Save has stored.
	Save(ctx context.Context, old, parts []api.AgreedPart) error
}

// record is the pair's agreed.Record, with its stored form. It belongs to the goroutine of the surveys.
type record struct {
	*agreed.Record
	store  RecordStore // may be nil
	stored []api.AgreedPart
}

func (p *pair) loadRecord(ctx context.Context) (r *record, err error) {
	r = &record{store: p.o.Records}
	if r.store != nil {
		r.stored, err = r.store.Load(ctx)
	}
	if err == nil {
		r.Record, err = agreed.Decode(r.stored, p.at[there].Cluster, p.ends[there].Broker.Vhost())
	}
	if err != nil { // without the record, every deleted object would return
		return nil, fmt.Errorf("the agreed definitions cannot be read: %w", err)
	}
	return r, nil
}

// markTrialObjects records the queues and bindings that only this cluster has, so that a later migration does not
// declare them in production. It reads the record each time, because an import may replace that during a trial.
func (m *mirror) markTrialObjects(s *survey) {
	unmarked, atRabbitMQ := s.at[here].objects(), s.at[there].objects()
	isMarked := func(o agreed.Object, _ agreed.Digest) bool {
		e := m.record.Entries[o.Key()]
		return o.Kind == agreed.Exchange || atRabbitMQ[o] != 0 || e.Paired() || e.Copy == agreed.OfTrial
	}
	maps.DeleteFunc(unmarked, isMarked)
	if len(unmarked) == 0 {
		return
	}
	current, err := m.loadRecord(m.ctx)
	if err != nil {
		return // the next survey tries again
	}
	m.record = current
	m.record.Adopt(atRabbitMQ)
	maps.DeleteFunc(unmarked, isMarked)
	for o, digest := range unmarked {
		m.record.Entries[o.Key()] = agreed.Entry{Here: digest, Copy: agreed.OfTrial}
	}
	m.saveRecord(m.ctx, m.record)
}

// saveRecord stores the record's changes. A failure does not stop the forwarding.
func (p *pair) saveRecord(ctx context.Context, r *record) {
	if r.store == nil {
		return
	}
	parts := r.Encode(len(r.stored))
	if slices.EqualFunc(parts, r.stored, api.AgreedPart.Equal) {
		return
	}
	if err := r.store.Save(ctx, r.stored, parts); err != nil {
		p.notes.add(r, fmt.Sprintf("the agreed definitions cannot be stored, so a restart may declare deleted objects again: %v", err))
		return
	}
	r.stored = parts
}
