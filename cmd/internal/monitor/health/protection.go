package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// Survey supplies the facts of Protection that are too costly to collect every second.
type Survey struct {
	Modes []api.VhostMode
	Sites []api.LinkSite
	// SynchronousSince returns, by vhost, the time from which all confirms have waited for a standby.
	SynchronousSince func(standby string) map[string]time.Time
	// Unforced reports whether a standby could be promoted without force after the primary's loss.
	Unforced func(standby string) bool
	// Connections returns nil if it cannot count them.
	Connections func(standby string) *api.PlanConnections
}

// Protection returns what the loss of the primary's site would cost now. The real cost must never be higher, so every
// doubt counts at once.
func Protection(f *Facts, s Survey) api.Protection {
	p := protection{Protection: api.Protection{Gaps: []string{}, Vhosts: []api.VhostLoss{}, BackupAge: f.BackupAge}}
	for _, m := range s.Modes {
		p.Vhosts = append(p.Vhosts, api.VhostLoss{VhostMode: m})
	}
	switch service := f.Service(); {
	case f.Standby:
		p.atStandby(f)
	case !service.Active: // other nodes may be confirming messages that this one does not know of
		p.gap("This node serves no clients, so ask one that does (%s)", service.Reason)
	default:
		p.atPrimary(f, s)
	}
	if p.Standby != "" {
		age := f.Link.completeAge()
		p.addConnections(s.Connections(p.Standby), f.Standby && (age == nil || duration(*age) > laggingAfter))
	}
	p.Protected = len(p.Gaps) == 0
	p.Summary = p.summary(f.Standby)
	if p.Protected && !p.Automatic && !s.Unforced(p.Standby) {
		p.Summary += " That needs --force."
	} else if p.Protected && !p.Automatic && p.account.AsksWitness {
		p.Summary += " That may need --force if the witness does not answer."
	}
	if p.Protected {
		p.Summary += doubt(p.Connections)
	}
	p.LastPromotion = describePromotion(f.Link.Promotion)
	return p.Protection
}

// doubt returns a sentence on the applications that may be stranded, or "". It is no gap, because a healthy deployment
// behind a load balancer can never remove it.
func doubt(c *api.PlanConnections) string {
	if c == nil || c.Unverified+c.UnverifiedSidecars > 0 {
		return " It is not known whether all sidecars can reach the standby."
	}
	return ""
}

type protection struct {
	api.Protection
	account Account // that of the standby, once it is accepted
}

func (p *protection) gap(format string, args ...any) {
	p.Gaps = append(p.Gaps, sentence(fmt.Sprintf(format, args...)))
}

func (p *protection) atStandby(f *Facts) {
	l := &f.Link
	p.Standby = l.Cluster
	p.Site = f.Site
	if peer := f.currentPeer(); peer != "" { // this node's last contact says nothing about the site's lag
		p.gap("This node does not reach the primary, so ask one that does (%s)", peer)
		return
	}
	account := Account{Readiness: f.fitness().Readiness, CompleteAge: l.completeAge()}
	if !p.accept(f, account) {
		return
	}
	if !l.connected() {
		p.gap("The primary does not answer")
	}
	p.addLosses(account, func(v *api.VhostLoss) bool { return l.guarded() && isSync(v.Mode) })
}

func (p *protection) atPrimary(f *Facts, s Survey) {
	r := f.successor(s)
	if r == nil {
		p.gap("This cluster has no standby")
		return
	}
	p.Standby = r.Name
	p.Site = f.siteOf(r.Name)
	account, known := f.account(r.Name)
	switch {
	case !r.Connected():
		p.gap("The standby is not connected")
	case !known:
		p.gap("The standby has not reported lately whether it could serve: it is hard to reach")
	case p.accept(f, account):
		since, point := s.SynchronousSince(r.Name), f.Now.Add(-duration(*account.CompleteAge))
		p.addLosses(account, func(v *api.VhostLoss) bool {
			// Without the comparison, the messages from before the mode came into force would count as safe.
			began, waits := since[v.Vhost]
			return isSync(v.InForce) && waits && began.Before(point)
		})
		p.gapIn("Replication is weaker than its mode at present in %s", func(v api.VhostLoss) bool {
			return v.InForce != v.Mode || (isSync(v.Mode) && v.Loss != nil && *v.Loss > 0)
		})
	}
}

// successor returns the standby that should take over: the one for which confirms wait, else the one that needs no force.
func (f *Facts) successor(s Survey) (best *Reader) {
	for _, r := range f.Link.standbys() {
		designated := func(x api.LinkSite) bool { return x.Successor && strings.HasSuffix(r.Name, x.Cluster) }
		switch {
		case r.Kind != KindStandby:
		case slices.ContainsFunc(s.Modes, func(m api.VhostMode) bool { return m.Standby == r.Name }):
			return r
		case best == nil, slices.ContainsFunc(s.Sites, designated):
			best = r
		}
	}
	return best
}

// accept reports whether the standby's account bounds the loss.
func (p *protection) accept(f *Facts, a Account) bool {
	switch {
	case a.Obstacle != "":
		p.gap("The standby could not take over: %s", a.Obstacle)
	case a.CompleteAge == nil:
		p.gap("The standby has not caught up yet")
	case duration(*a.CompleteAge) > 2*laggingAfter: // the age includes the account's way
		p.gap("The standby is %v behind", rounded(*a.CompleteAge))
	}
	p.account = a
	p.addHindrances(f, a)
	if failover := f.Link.Automatic; failover != nil && a.usable() {
		p.Automatic = failover.Protected && strings.HasSuffix(p.Standby, failover.Standby)
		if another := f.Standby && failover.Standby != "" && failover.Standby != p.Standby; !p.Automatic && !another {
			p.gap("The standby would not take over by itself: %s", cmp.Or(failover.Reason, "the witness names another"))
		}
	}
	return a.usable()
}

// addHindrances adds the reasons why a standby that has the messages would still fail some applications.
func (p *protection) addHindrances(f *Facts, a Account) {
	if a.Hindrance != "" {
		p.gap("The standby would block or refuse clients: %s", a.Hindrance)
	}
	if missing := f.missingEntrances(a); missing != "" {
		p.gap("The standby has no settings for %s", missing)
	}
}

func isSync(mode string) bool { return mode == core.ConfirmSync.String() }

func (p *protection) addLosses(a Account, lossless func(*api.VhostLoss) bool) {
	for i := range p.Vhosts {
		switch v := &p.Vhosts[i]; {
		case lossless(v):
			v.Loss = new(0.0)
			v.InForce = v.Mode // a standby knows that only from the witness
		case !v.Fragmented: // a message of any age can be on its way between two fragments
			v.Loss = new(a.lossSeconds())
		}
	}
	p.gapIn("A failover may lose messages of any age in the fragmented %s", func(v api.VhostLoss) bool { return v.Loss == nil })
}

// gapIn adds a gap that names the affected vhosts, if there are any.
func (p *protection) gapIn(format string, affected func(api.VhostLoss) bool) {
	var names []string
	for _, v := range p.Vhosts {
		if affected(v) {
			names = append(names, "'"+v.Vhost+"'")
		}
	}
	if len(names) > 0 {
		p.gap(format, counted("vhost", names))
	}
}

// addConnections takes the counts. Those of a standby that is behind rest on outdated reports.
func (p *protection) addConnections(c *api.PlanConnections, outdated bool) {
	p.Connections = c
	if c != nil && outdated {
		c.Unverified += c.Exact
		c.Exact = 0
	}
	if c != nil && c.Stranded+c.StrandedSidecars > 0 {
		p.gap("Sidecars cannot reach the standby, among them those at %s", list(c.StrandedHosts))
	}
}

func (p *protection) summary(atStandby bool) string {
	if !p.Protected {
		return strings.Join(p.Gaps, " ")
	}
	condition, successor := "If this site is lost now, ", "the other"
	if atStandby {
		condition, successor = "If the primary is lost now, ", "this site"
	}
	text := condition + "an operator can promote " + successor
	if p.Automatic {
		text = condition + successor + " takes over"
	}
	worst, lossy := 0.0, 0
	for _, v := range p.Vhosts {
		if *v.Loss > 0 {
			worst = max(worst, *v.Loss)
			lossy++
		}
	}
	if lossy == 0 && p.Automatic {
		return text + " and nothing is lost."
	}
	if lossy == 0 { // only automatic failover makes changes through the HTTP API wait for the standby
		return fmt.Sprintf("%s and no message is lost. Users, policies and other definitions of the last %.1f seconds may be lost.",
			text, p.account.lossSeconds())
	}
	return fmt.Sprintf("%s. The last %.1f seconds may be lost in %d of %d vhosts.", text, worst, lossy, len(p.Vhosts))
}

func describePromotion(p *api.Promotion) string {
	if p == nil {
		return ""
	}
	date := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	kinds := map[string]string{"planned": "a switchover", "automatic": "an automatic failover", "forced": "a manual failover"}
	text := "This cluster became the primary by " + cmp.Or(kinds[p.Kind], "a promotion")
	if p.At != 0 {
		text += " at " + date(p.At)
	}
	switch {
	case p.NothingCanMissing:
		return text + ", which lost nothing."
	case p.CompleteUntil == nil:
		return text + ". The loss is not known."
	}
	return strings.TrimSpace(text + ". Messages confirmed after " + date(*p.CompleteUntil) + " may be missing. " + p.PullWarning())
}
