package trail

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
)

// Each record is a hidden parameter, whose name begins with its time. The state machine thus needs no rule for them.

const (
	// Retention is how long records stay. It covers a yearly audit.
	Retention = 400 * 24 * time.Hour
	// BytesMax limits the records, which every node keeps in memory.
	BytesMax = 16 << 20

	trimInterval = 10 * time.Second
	// path is the route of the link port that takes a standby's records.
	path = "/link/v1/audit"
)

// Record is a change, with the place at which it was made. It is stored, so its fields must stay.
type Record struct {
	audit.Event
	Node string `json:"node"`
	Site string `json:"site,omitempty"`
}

func (r *Record) encode() string {
	text, _ := json.Marshal(r) // its event was decoded from JSON
	return string(text)
}

func keyAt(t time.Time) string {
	return fmt.Sprintf("%s%016x", core.ParameterAudit, max(t.UnixNano(), 0))
}

func keyOf(e *audit.Event) string {
	text, _ := json.Marshal(e) // the log has written it
	return fmt.Sprintf("%s-%.8x", keyAt(e.Time), sha256.Sum256(text))
}

func (t *Trail) has(key string) bool { return t.o.Groups.Parameter(key) != "" }

// AddRoutes lets the standbys hand their records over.
func (t *Trail) AddRoutes(s *source.Server) {
	s.HandleFencing("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		var records []Record
		if err := wire.ReadJSON(r.Body, &records); err != nil || len(records) > batchMax {
			http.Error(w, "the records are malformed, or too many", http.StatusBadRequest)
		} else if err := t.store(r.Context(), records); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		} else {
			wire.WriteJSON(w, http.StatusOK, struct{}{})
		}
	})
}

func (t *Trail) forward(ctx context.Context, records []Record) error {
	return t.o.CallPrimary(ctx, path, records, new(struct{}))
}

// store commits those records that the cluster does not have yet.
func (t *Trail) store(ctx context.Context, records []Record) error {
	if !t.commitsHere() {
		return errNotStored
	}
	var commands []byte
	var last string
	for i := range records {
		if key := keyOf(&records[i].Event); !t.has(key) {
			commands, last = entry.Append(commands, &entry.Parameter{Name: key, Value: records[i].encode()}), key
		}
	}
	if commands == nil {
		return nil
	}
	return t.o.Groups.Commit(ctx, groups.System, commands, func() bool { return t.has(last) })
}

// stored calls visit with the stored records below a key, the newest first, until it returns false.
func (t *Trail) stored(below string, visit func(core.ParameterInfo) bool) {
	for {
		var page []core.ParameterInfo
		t.o.Groups.View(groups.System, func(m *core.View) { page = m.AuditRecords(below, groups.Portion) })
		if len(page) == 0 || slices.ContainsFunc(page, func(p core.ParameterInfo) bool { return !visit(p) }) {
			return
		}
		below = page[len(page)-1].Name
	}
}

// afterAll is above every key.
const afterAll = core.ParameterAudit + "\xff"

// Last returns up to limit records from since until before, the newest first. A zero time is no bound.
func (t *Trail) Last(limit int, since, before time.Time) (records []Record) {
	below := afterAll
	if !before.IsZero() {
		below = keyAt(before)
	}
	t.stored(below, func(p core.ParameterInfo) bool {
		var r Record
		_ = json.Unmarshal([]byte(p.Value), &r) // store has encoded it
		if r.Time.Before(since) {
			return false
		}
		records = append(records, r)
		return len(records) < limit
	})
	return records
}

// keptSince returns, for each actor whose older records may have been displaced, the key up to which they would be removed again.
func (t *Trail) keptSince() map[string]string {
	since := map[string]string{}
	for _, r := range t.beyond(BytesMax / 2) {
		since[r.actor] = max(since[r.actor], r.key)
	}
	return since
}

// share is a stored record's part of the log.
type share struct {
	key, actor string
	bytes      int
	depth      int // the bytes of this record and of its actor's newer ones
}

// beyond returns the records that are too old, and those that must go for the rest to fit into a size.
func (t *Trail) beyond(bytes int) (gone []share) {
	// A node's wrong clock cannot move the cluster's time, and so cannot empty the log.
	oldest := keyAt(t.o.Groups.Now(groups.System).Add(-Retention))
	var recent []core.ParameterInfo
	excess := -bytes
	t.stored(afterAll, func(p core.ParameterInfo) bool {
		if p.Name < oldest {
			gone = append(gone, share{key: p.Name})
		} else {
			recent = append(recent, p)
			excess += len(p.Value)
		}
		return true
	})
	if excess <= 0 {
		return gone
	}
	shares := make([]share, len(recent))
	for i, p := range recent {
		var e audit.Event
		_ = json.Unmarshal([]byte(p.Value), &e) // store has encoded it
		shares[i] = share{key: p.Name, actor: e.Principal, bytes: len(p.Value)}
	}
	return append(gone, displaced(shares, excess)...)
}

// displaced chooses records with at least excess bytes: each time the oldest one of the actor that holds the most. By age
// alone, any user could erase the others' records by repeating a change. It takes the records newest first, and reorders them.
func displaced(records []share, excess int) []share {
	held := map[string]int{}
	for i, r := range records {
		held[r.actor] += r.bytes
		records[i].depth = held[r.actor]
	}
	slices.SortFunc(records, func(a, b share) int { return cmp.Or(cmp.Compare(b.depth, a.depth), cmp.Compare(a.key, b.key)) })
	n := 0
	for ; n < len(records) && excess > 0; n++ {
		excess -= records[n].bytes
	}
	return records[:n]
}

func (t *Trail) trim(ctx context.Context) error {
	if !t.o.Groups.Leads(groups.System) || !t.commitsHere() {
		return nil
	}
	for batch := range slices.Chunk(t.beyond(BytesMax), batchMax) {
		var commands []byte
		for _, r := range batch {
			commands = entry.Append(commands, &entry.Parameter{Name: r.key})
		}
		step, cancel := context.WithTimeout(ctx, commitTimeout)
		err := t.o.Groups.Commit(step, groups.System, commands, func() bool { return !t.has(batch[len(batch)-1].key) })
		cancel()
		if err != nil {
			return task.Again
		}
	}
	return task.After(time.Hour) // records age without a change
}
