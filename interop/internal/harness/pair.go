package harness

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// PairOptions say what kind of primary and standby a test wants.
type PairOptions struct {
	Nodes       int      // nodes per cluster; 1 if 0
	Args        []string // further arguments of serve, on both sides
	SourceArgs  []string
	StandbyArgs []string // instead of --standby
	Seeded      bool     // the standby's first node starts from a snapshot, and the others join it
	Direct      bool     // no proxies anywhere: for measurements
	LinkHost    string   // with Direct, the host at which the standby reaches the primary; "" for loopback
	Cuttable    bool     // as in Options
	Fronts      bool     // as in Options, for the primary
	// SourceBinary and StandbyBinary are the binaries on which the primary and the standby start; ""
	// means this version.
	SourceBinary, StandbyBinary string
	// StandbyNodes is the size of the standby, if it differs from Nodes.
	StandbyNodes int
	// SourceSpare and StandbySpare are nodes that Cluster.Join starts later. The standby is not given
	// the addresses of the primary's spares.
	SourceSpare, StandbySpare int
	Zones                     []string // as in Options, on both sides
	FrontEnds                 bool     // as in Options, on both sides
}

// Pair is a cluster and the standby that follows it, with a network between them that can be cut.
type Pair struct {
	Source, Standby *Cluster
	Token           string // file of the token with which either may read and fence the other
	t               testing.TB
	standbyNodes    int // without StandbySpare
	keepsMode       bool
	proxies         []*proxy
	asks, answers   map[pair]*gate // from a standby's node to a primary's node, and back
}

// NewPair prepares both clusters; no node runs yet.
func NewPair(t testing.TB, o PairOptions) *Pair {
	t.Helper()
	token := filepath.Join(t.TempDir(), "link-token")
	if err := os.WriteFile(token, []byte("a token of the tests\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := &Pair{t: t, Token: token, asks: map[pair]*gate{}, answers: map[pair]*gate{}}
	p.keepsMode = o.SourceBinary != "" || slices.ContainsFunc(o.Args, func(arg string) bool { return strings.HasPrefix(arg, "--witness") })
	p.Source = New(t, Options{
		Nodes:      o.Nodes,
		Spare:      o.SourceSpare,
		Fronts:     o.Fronts,
		Zones:      o.Zones,
		FrontEnds:  o.FrontEnds,
		Direct:     o.Direct,
		Cuttable:   o.Cuttable,
		Binary:     o.SourceBinary,
		LinkTokens: token,
		Args:       append(append([]string{}, o.Args...), o.SourceArgs...),
	})
	p.standbyNodes = cmp.Or(o.StandbyNodes, o.Nodes, 1)
	roles := o.StandbyArgs
	nodes := p.standbyNodes
	spare := 0
	switch {
	case o.Seeded:
		roles, nodes, spare = append(roles, "--link-seed", "1"), 1, nodes-1
	case roles == nil:
		roles = []string{"--standby"}
	}
	p.Standby = New(t, Options{
		Nodes:      nodes,
		Spare:      spare + o.StandbySpare,
		Zones:      o.Zones,
		FrontEnds:  o.FrontEnds,
		Direct:     o.Direct,
		Cuttable:   o.Cuttable,
		Binary:     o.StandbyBinary,
		LinkTokens: token,
		Args:       append(append([]string{"--link-token-file", token}, o.Args...), roles...),
		NodeArgs:   func(n *Node) []string { return []string{"--link-source", p.addresses(n, o)} },
	})
	t.Cleanup(func() {
		for _, x := range p.proxies {
			x.close()
		}
	})
	return p
}

// StartPair starts a primary and its standby, and waits until the standby follows in every group. Without a
// witness, the mode is async.
func StartPair(t testing.TB, o PairOptions) *Pair {
	t.Helper()
	p := NewPair(t, o)
	for _, step := range []func() error{
		p.StartSource, p.ChooseAsync, func() error { return p.StartStandby(t.Context()) }, func() error { return p.WaitCaughtUp(Timeout) },
	} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

// StartSource starts the primary and waits until it is ready.
func (p *Pair) StartSource() error { return p.Source.startAll() }

// ChooseAsync gives the primary the mode async, unless it has a witness or is an older release.
func (p *Pair) ChooseAsync() error {
	if p.keepsMode {
		return nil
	}
	return p.Source.Node(1).Put(p.t.Context(), "/api/global-parameters/replication-mode", `{"value":{"link-confirm":"async"}}`)
}

// StartStandby starts the standby and waits until it is ready. With Seeded, the first node starts
// alone and the others then join it.
func (p *Pair) StartStandby(ctx context.Context) error {
	if err := p.Standby.startAll(); err != nil {
		return err
	}
	return p.Standby.joinUpTo(ctx, p.standbyNodes)
}

// addresses returns the addresses at which a standby node reaches the primary's nodes, usually
// through proxies.
func (p *Pair) addresses(n *Node, o PairOptions) string {
	var list []string
	for _, s := range p.Source.Members() {
		if o.Direct {
			list = append(list, cmp.Or(o.LinkHost, "127.0.0.1")+":"+port(s.Link))
			continue
		}
		way := pair{n.ID, s.ID}
		p.asks[way], p.answers[way] = newGate(), newGate()
		x, err := startProxy(s.Link, p.asks[way], p.answers[way])
		if err != nil {
			p.t.Fatal(err)
		}
		p.proxies = append(p.proxies, x)
		list = append(list, x.address())
	}
	return strings.Join(list, ",")
}

// CutLink cuts a standby's node from a primary's node.
func (p *Pair) CutLink(standby, source int) {
	way := pair{standby, source}
	for _, g := range []*gate{p.asks[way], p.answers[way]} {
		g.set(cutGate)
	}
}

func cutGate(g *gate) { g.cut = true }

// CutAnswers blocks the traffic from the primary to the standby. The opposite direction stays open.
func (p *Pair) CutAnswers() {
	for _, g := range p.answers {
		g.set(cutGate)
	}
}

// CutAsks blocks the traffic from the standby to the primary, which still responds to earlier
// requests.
func (p *Pair) CutAsks() {
	for _, g := range p.asks {
		g.set(cutGate)
	}
}

// CutLinksOf cuts a standby's node from all of the primary.
func (p *Pair) CutLinksOf(standby int) {
	for _, s := range p.Source.Members() {
		p.CutLink(standby, s.ID)
	}
}

// CutLinks cuts the clusters from one another.
func (p *Pair) CutLinks() {
	for _, n := range p.Standby.Members() {
		p.CutLinksOf(n.ID)
	}
}

// DelayLinks delays each direction between the clusters by d.
func (p *Pair) DelayLinks(d time.Duration) {
	for _, gates := range []map[pair]*gate{p.asks, p.answers} {
		for _, g := range gates {
			g.set(func(g *gate) { g.delay = d })
		}
	}
}

// HealLinks ends all cuts between the clusters.
func (p *Pair) HealLinks() {
	for _, gates := range []map[pair]*gate{p.asks, p.answers} {
		for _, g := range gates {
			g.set(func(g *gate) { g.cut = false })
		}
	}
}

// RequireSync sets link-confirm: sync on the vhost "/", and waits until every node of the primary,
// which must have one data group, waits for the standby.
func (p *Pair) RequireSync(ctx context.Context, onLoss string) error {
	policy := fmt.Sprintf(`{"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"sync","link-on-loss":%q}}`, onLoss)
	if err := p.Source.Node(1).Put(ctx, "/api/policies/%2F/link", policy); err != nil {
		return err
	}
	return Await(Timeout, func(ctx context.Context) error {
		for _, n := range p.Source.Members() {
			metrics, err := n.Metrics(ctx)
			if err != nil {
				return err
			}
			if metrics[`understudy_link_confirm_mode{group="1",mode="up"}`] != 1 {
				return errors.New("the source does not wait for the standby yet")
			}
		}
		return nil
	})
}

// Link is /api/link, as far as the tests look at it.
type Link struct {
	Role       string      `json:"role"`
	Cluster    string      `json:"cluster"`
	Generation uint64      `json:"generation"`
	Source     string      `json:"source"`
	Fenced     bool        `json:"fenced"`
	SplitBrain bool        `json:"split_brain_suspected"`
	Groups     []LinkGroup `json:"groups"`
	Switch     *LinkSwitch `json:"switch"`
	Level      struct {
		Members uint64 `json:"members"` // 0 if some node has not reported its level
	} `json:"level"`
	Readers []struct {
		Name      string  `json:"name"`
		Idle      float64 `json:"idle_seconds"`
		Positions []struct {
			Group  uint64 `json:"group"`
			Behind uint64 `json:"behind_entries"`
		} `json:"positions"`
	} `json:"readers"`
	Holds []struct {
		Name    string `json:"name"`
		State   string `json:"state"`
		Holding bool   `json:"holding"`
	} `json:"holds"`
}

// LinkSwitch is the progress of a switchover.
type LinkSwitch struct {
	ID   string `json:"id"`
	Step string `json:"step"`
}

// LinkGroup is a group of a standby as one node sees it.
type LinkGroup struct {
	Group    uint64 `json:"group"`
	Role     string `json:"role"`
	State    string `json:"state"`
	Position struct {
		Index uint64 `json:"index"`
		Term  uint64 `json:"term"`
		Stamp int64  `json:"stamp"` // Unix ms
	} `json:"position"`
	LagEntries  uint64   `json:"lag_entries"`
	LagSeconds  float64  `json:"lag_seconds"`
	ContactAge  *float64 `json:"contact_age_seconds"`
	CompleteAge *float64 `json:"complete_age_seconds"`
	Error       *string  `json:"error"`
}

// stands returns the group's state, with its error if it has one.
func (g *LinkGroup) stands() string {
	if g.Error == nil {
		return g.State
	}
	return g.State + ": " + *g.Error
}

// Promotion is the report of a promotion, as far as the tests look at it.
type Promotion struct {
	Kind         string           `json:"kind"`
	Generation   uint64           `json:"generation"`
	At           int64            `json:"at"`
	Groups       []PromotionGroup `json:"groups"`
	SessionsLive int              `json:"sessions_live"`
}

// PromotionGroup describes the point at which one group was promoted.
type PromotionGroup struct {
	Group    uint64 `json:"group"`
	Position struct {
		Index uint64 `json:"index"`
		Term  uint64 `json:"term"`
		Hash  string `json:"hash"`
	} `json:"position"`
	Fingerprint  string `json:"fingerprint"`
	LagEntries   uint64 `json:"lag_entries"`
	LastContact  *int64 `json:"last_contact"`  // Unix ms
	MissingSince *int64 `json:"missing_since"` // Unix ms
}

// LinkStatus returns the node's replication status.
func (n *Node) LinkStatus(ctx context.Context) (Link, error) {
	var l Link
	return l, n.Get(ctx, "/api/link", &l)
}

// Promote has a node of the standby promote its cluster. If how is "promote", it uses force.
func (n *Node) Promote(ctx context.Context, how string) (Promotion, error) {
	if how == "promote" {
		how += "?force=true"
	}
	return n.takeOver(ctx, how, nil)
}

// Switchover performs a planned switchover. The primary's consumers get the time drain to
// acknowledge their deliveries.
func (n *Node) Switchover(ctx context.Context, drain time.Duration) (Promotion, error) {
	return n.takeOver(ctx, "switchover", strings.NewReader(fmt.Sprintf(`{"drain_seconds":%g}`, drain.Seconds())))
}

func (n *Node) takeOver(ctx context.Context, how string, body io.Reader) (Promotion, error) {
	var p Promotion
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.Admin+"/api/link/"+how, body)
	if err != nil {
		return p, err
	}
	req.SetBasicAuth("guest", "guest")
	req.Header.Set("Content-Type", "application/json")
	resp, err := adminClient.Do(req)
	if err != nil {
		return p, fmt.Errorf("node %d: %w", n.ID, err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		var why struct{ Reason string }
		_ = json.NewDecoder(resp.Body).Decode(&why)
		return p, fmt.Errorf("node %d: %s: %s: %s", n.ID, how, resp.Status, why.Reason)
	}
	return p, json.NewDecoder(resp.Body).Decode(&p)
}

// CaughtUp is nil if the standby has replayed, in every group, what the primary's nodes have
// applied.
func (p *Pair) CaughtUp(ctx context.Context) error { return p.Within(ctx, 0) }

// Within is nil if every node of the standby is at most the given number of entries behind, in
// every group.
func (p *Pair) Within(ctx context.Context, entries uint64) error {
	limit := map[uint64]uint64{}
	for _, n := range p.Source.Running() {
		groups, err := n.Groups(ctx)
		if err != nil {
			return err
		}
		for id, g := range groups {
			limit[id] = max(limit[id], g.Applied)
		}
	}
	for _, n := range p.Standby.Running() {
		l, err := n.LinkStatus(ctx)
		if err != nil {
			return err
		}
		if len(l.Groups) != len(limit) {
			return fmt.Errorf("standby node %d tells of %d groups, the source of %d", n.ID, len(l.Groups), len(limit))
		}
		for _, g := range l.Groups {
			if g.Position.Index+entries < limit[g.Group] {
				return fmt.Errorf("standby node %d is at entry %d of group %d, the source at %d: %s",
					n.ID, g.Position.Index, g.Group, limit[g.Group], g.stands())
			}
		}
	}
	return nil
}

// WaitCaughtUp waits until the standby has replayed everything that the primary has applied.
func (p *Pair) WaitCaughtUp(timeout time.Duration) error { return Await(timeout, p.CaughtUp) }

// WaitCaughtUpWithin waits, under load, until the standby is at most the given number of entries
// behind in every group.
func (p *Pair) WaitCaughtUpWithin(entries uint64, timeout time.Duration) error {
	return Await(timeout, func(ctx context.Context) error { return p.Within(ctx, entries) })
}
