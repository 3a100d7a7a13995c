package health

import (
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/replication"
)

// Reach returns the shortest reach of the given groups' histories, or nil if there is none.
func Reach(extents []replication.HistoryExtent) (shortest *api.HistoryReach) {
	for _, e := range extents {
		r := &api.HistoryReach{Seconds: e.Age.Seconds(), WindowSeconds: e.Age.Seconds(), Bytes: e.Bytes, LimitBytes: e.LimitBytes}
		if e.Reach < e.Age || e.Age == 0 {
			r.Seconds = e.Reach.Truncate(time.Second).Seconds()
			r.Cause = string(e.Cause)
			r.Remedy = api.HistoryRemedy(r.Cause)
		}
		if shortest == nil || r.Seconds < shortest.Seconds {
			shortest = r
		}
	}
	return shortest
}

// addHistory adds the reach of each node's message history to the verdict.
func (v *Verdict) addHistory(f *Facts) {
	v.history = f.History
	v.HistorySeconds = f.HistoryWindow.Seconds()
	for i, m := range f.Members {
		r := f.History
		if m.ID != f.Self {
			r = nil
			if m.Report != nil {
				r = m.Report.History
			}
		}
		if r != nil {
			v.HistorySeconds = max(v.HistorySeconds, r.WindowSeconds)
		}
		if v.Nodes[i].Answers() {
			v.Nodes[i].History = r
		}
	}
}

// Extend adds the facts that the verdict has kept to this node's report.
func (v *Verdict) Extend(r *Report) {
	r.History = v.history
	r.Capacity = v.capacity
	r.Sites = v.sites
	r.Standbys = v.accounts
	r.Current = v.current
	r.CertificateExpired = v.certificateExpired
}
