package visitors

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/reach"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// reportLasts outlasts three missed reports of a sidecar, as when the node that it has chosen fails.
	reportLasts = 20 * time.Second
	directLasts = time.Hour
	visitsKept  = 16 << 10 // of each kind, at each node
	namedHosts  = 5

	collectInterval = 2 * time.Second
	// passInterval is short, so that the first logins of a new cluster get the pass.
	passInterval = 20 * time.Millisecond
	// summaryParameter is a parameter of the system group. The zero byte hides it from the API.
	summaryParameter = "\x00link/visitors"
	// passParameter is a random text, which only clients that have logged in learn.
	passParameter = "\x00link/visitors-pass"
)

// visitor is a sidecar, or a host of direct connections.
type visitor struct {
	Host    string `json:"host"`
	Sidecar uint64 `json:"sidecar,omitempty"`
}

// visit is a visitor's last report or connection.
type visit struct {
	visitor
	Reached string        `json:"reached,omitempty"`
	Age     time.Duration `json:"age"`

	at time.Time
}

// page is what one node has recorded.
type page struct {
	Sidecars []visit `json:"sidecars"`
	Direct   []visit `json:"direct"`
}

var pageMethod = peer.Method[peer.None, page]{Name: "visitors", Timeout: time.Second}

// visits has the last visit of each visitor.
type visits map[visitor]visit

// add records a visit, unless there is no room for another visitor.
func (all visits) add(v visit) bool {
	if _, known := all[v.visitor]; !known && len(all) >= visitsKept {
		return false
	}
	v.at = time.Now()
	all[v.visitor] = v
	return true
}

// recent drops the visits that have lasted, and returns the others.
func (all visits) recent(lasts time.Duration) (list []visit) {
	maps.DeleteFunc(all, func(_ visitor, v visit) bool { return time.Since(v.at) > lasts })
	for _, v := range all {
		v.Age = time.Since(v.at)
		list = append(list, v)
	}
	return list
}

// Book records the visitors of one node, and reads the summary of all.
type Book struct {
	groups *groups.Set
	roster *roster.Store
	pass   atomic.Value // the string that was last read

	mu               sync.Mutex
	sidecars, direct visits
}

// New returns a Book, and registers its handler for the other nodes.
func New(set *groups.Set) *Book {
	b := &Book{groups: set, roster: roster.NewStore(set), sidecars: visits{}, direct: visits{}}
	pageMethod.Serve(set.Peers(), func(peer.None) page {
		b.mu.Lock()
		defer b.mu.Unlock()
		return page{b.sidecars.recent(reportLasts), b.direct.recent(directLasts)}
	})
	return b
}

// Pass returns the secret that a sidecar's report must have, or "" until the cluster has one. All sites share it.
func (b *Book) Pass() string {
	b.groups.TryView(groups.System, func(m *core.View) { b.pass.Store(m.Parameter("", passParameter)) })
	pass, _ := b.pass.Load().(string)
	return pass
}

// Reported records which standbys a sidecar can reach.
func (b *Book) Reported(peer string, sidecar uint64, report string) {
	host, _, _ := net.SplitHostPort(peer)
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.sidecars.add(visit{visitor: visitor{host, sidecar}, Reached: report}) { // it may be one that is stranded
		b.sidecars[visitor{}] = visit{at: time.Now()}
	}
}

// Left records the end of a connection that had no sidecar.
func (b *Book) Left(peer string) {
	if host, _, err := net.SplitHostPort(peer); err == nil { // otherwise the connection was the broker's own
		b.mu.Lock()
		defer b.mu.Unlock()
		b.direct.add(visit{visitor: visitor{Host: host}})
	}
}

// summary has the counts for each standby cluster, without those of open connections.
type summary map[string]api.PlanConnections

func (b *Book) stored() string { return b.groups.Parameter(summaryParameter) }

// Counts returns the fields that do not count open connections, for a standby cluster. ok is false while the system
// group is stuck.
func (b *Book) Counts(standby string) (counts api.PlanConnections, ok bool) {
	var all summary
	ok = b.groups.TryView(groups.System, func(m *core.View) {
		_ = json.Unmarshal([]byte(m.Parameter("", summaryParameter)), &all) // the parameter may be missing
	})
	return all[standby], ok
}

// Tasks returns the tasks by which a primary's leader replicates the pass and the summary.
func (b *Book) Tasks() []task.Task {
	return []task.Task{
		{Name: "pass for sidecars", Interval: passInterval, On: b.groups.Changes(), Step: b.createPass},
		{Name: "recent applications", Interval: collectInterval, On: b.groups.Changes(), Step: b.collect},
	}
}

func (b *Book) collect(ctx context.Context) error {
	sites := b.roster.Read()
	standbys := sites.OtherStandbys("", sites.Primary)
	if len(standbys) == 0 || !b.groups.Leads(groups.System) || b.groups.ReadOnly() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, collectInterval)
	defer cancel()
	pages, _ := pageMethod.CallAll(ctx, b.groups.Peers(), b.groups.Members(), peer.None{}) // sidecars then choose another node
	text := ""
	if all := summarize(slices.Collect(maps.Values(pages)), standbys); len(all) > 0 {
		encoded, _ := json.Marshal(all) // it holds only strings and numbers
		text = string(encoded)
	}
	if done := func() bool { return b.stored() == text }; !done() {
		cmd := entry.Append(nil, &entry.Parameter{Name: summaryParameter, Value: text})
		_ = b.groups.Commit(ctx, groups.System, cmd, done) // the next step repeats it
	}
	return task.Again
}

// createPass gives the cluster its pass as soon as it has been founded. A sidecar may log in long before there is a standby.
func (b *Book) createPass(ctx context.Context) error {
	set := b.groups
	exists := func() bool { return set.Parameter(passParameter) != "" }
	if exists() {
		return task.ErrDone
	}
	if !set.Leads(groups.System) || set.ReadOnly() != nil || set.Parameter(core.ParameterDeployment) == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, collectInterval)
	defer cancel()
	if _, err := set.CatchUp(ctx, groups.System); err == nil && !exists() { // a former leader may have stored one
		cmd := entry.Append(nil, &entry.Parameter{Name: passParameter, Value: rand.Text()})
		_ = set.Commit(ctx, groups.System, cmd, exists) // the next step repeats it
	}
	return task.Again
}

// summarize judges each sidecar by its newest report. It omits the standbys for which there is nothing to say.
func summarize(pages []page, standbys []roster.Site) summary {
	sidecars, direct := visits{}, map[string]bool{}
	for _, p := range pages {
		for _, v := range p.Sidecars {
			if old, known := sidecars[v.visitor]; !known || cmp.Or(cmp.Compare(v.Age, old.Age), cmp.Compare(v.Reached, old.Reached)) < 0 {
				sidecars[v.visitor] = v
			}
		}
		for _, v := range p.Direct {
			direct[v.Host] = true
		}
	}
	all := summary{}
	for _, s := range standbys {
		counts := api.PlanConnections{RecentDirectHosts: len(direct)}
		for _, v := range sidecars {
			switch {
			case reach.Includes(v.Reached, s.Cluster):
			case v.Reached == "":
				counts.UnverifiedSidecars++
			default:
				counts.StrandedSidecars++
				NameStranded(&counts, v.Host)
			}
		}
		if counts.RecentDirectHosts+counts.UnverifiedSidecars+counts.StrandedSidecars > 0 {
			all[s.Cluster] = counts
		}
	}
	return all
}

// NameStranded adds hosts to counts.StrandedHosts, which keeps the first few in order.
func NameStranded(counts *api.PlanConnections, hosts ...string) {
	all := slices.Concat(counts.StrandedHosts, hosts)
	slices.Sort(all)
	all = slices.Compact(all)
	counts.StrandedHosts = all[:min(len(all), namedHosts)]
}
