package health

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/link/wire"
)

// Fitness says whether a standby could take over. The protection, the plan, the switchover and the automatic failover
// all rely on it.
type Fitness struct {
	// Incomplete says why the site could not serve all that it has replayed, or is "".
	Incomplete string
	// Alarmed is set if a node has a memory or disk alarm.
	Alarmed bool
	// Stalled is set if the disks of a group's quorum do not respond.
	Stalled bool
	// Its Obstacle is Incomplete, or any other reason why a promotion could fail or lose old messages.
	wire.Readiness
}

// Unassessed is the Fitness of a node that has just started.
var Unassessed = Fitness{Readiness: wire.Readiness{Obstacle: "it is starting"}}

func (f *Facts) fitness() Fitness {
	x := Fitness{Incomplete: f.incomplete(), Stalled: f.disksStalled()}
	x.Entrances = strings.Join(f.entrances(), " ")
	x.AsksWitness = f.HasWitness && f.Link.Automatic == nil
	short := shortages(f)
	x.Alarmed = f.anyFinding(short, api.ProblemMemory, api.ProblemDisk) != nil
	hindrances := []string{api.ProblemMemory, api.ProblemDisk, api.ProblemLoginBackend}
	if p := f.anyFinding(slices.Concat(short, silentBackends(f)), hindrances...); p != nil {
		x.Hindrance = p.What
	} else if f.anyExpired() {
		x.Hindrance = "a certificate for its clients has expired"
	}
	switch s := f.Service(); {
	case x.Incomplete != "":
		x.Obstacle = x.Incomplete
	case f.halt() != nil:
		x.Obstacle = "its replication has halted"
	case x.Stalled:
		x.Obstacle = "its disks do not respond"
	case !s.Ready:
		x.Obstacle = "it is not ready: " + s.Reason
	case s.Quorum.Tolerates < 0:
		x.Obstacle = "some of its data has no quorum"
	}
	return x
}

// incomplete says why this site may lack messages of any age, or returns "".
func (f *Facts) incomplete() string {
	if f.Link.PassedOver { // it is up to date only with a primary that no longer serves
		return "the primary has handed over to another standby, and this one has none of that site's messages"
	}
	return f.unusableGroup()
}

// unusableGroup describes a group of which no answering voter has a usable replica, or returns "".
func (c *Cluster) unusableGroup() string {
	unusable := map[uint64][]api.IncompleteReplica{c.Self: c.Unusable}
	for _, m := range c.answering() {
		unusable[m.ID] = m.Report.Unusable
	}
	for _, g := range c.Groups {
		voters := slices.DeleteFunc(slices.Clone(g.Voters), func(id uint64) bool {
			_, answers := unusable[id]
			return !answers
		})
		hasCopy := func(id uint64) bool { return api.FindIncomplete(unusable[id], g.ID) == nil }
		if len(voters) > 0 && !slices.ContainsFunc(voters, hasCopy) {
			reason := api.FindIncomplete(unusable[voters[0]], g.ID).Reason
			return fmt.Sprintf("group %d has no complete copy (%s: %s)", g.ID, api.NodeName(voters[0]), reason)
		}
	}
	return ""
}

// disksStalled reports whether too few voters of a group have a disk that responds.
func (c *Cluster) disksStalled() bool {
	stalled := map[uint64]bool{c.Self: c.DiskSpeed.Stalled}
	for _, m := range c.answering() {
		stalled[m.ID] = m.Report.DiskSpeed.Stalled
	}
	return slices.ContainsFunc(c.Groups, func(g Group) bool {
		able, unable := 0, 0
		for _, id := range g.Voters {
			if is, answers := stalled[id]; is {
				unable++
			} else if answers {
				able++
			}
		}
		return unable > 0 && able <= len(g.Voters)/2
	})
}

// anyExpired reports whether an answering node has an expired certificate for messaging clients.
func (f *Facts) anyExpired() bool {
	return f.certificateExpired() || slices.ContainsFunc(f.answering(), func(m *Member) bool { return m.Report.CertificateExpired })
}

// certificateExpired is anyExpired for this node.
func (f *Facts) certificateExpired() bool {
	return slices.ContainsFunc(f.Certificates, func(c api.Expiring) bool {
		_, forClients := api.ClientPortOf(c.Listener)
		return forClients && c.Error == "" && c.NotAfter.Before(f.Now)
	})
}

// These mark a login backend among the entrances, a listener that other hosts can reach, and the largest message.
const (
	loginPrefix  = "login:"
	publicPrefix = "public:"
	sizePrefix   = "size:"
)

// entrances returns the listeners and login backends of this node, as wire.Readiness names them.
func (f *Facts) entrances() []string {
	names := slices.Clone(f.ClientPorts)
	for _, setting := range f.PublicPorts {
		names = append(names, publicPrefix+setting)
	}
	if f.MessageBytesMax > 0 {
		names = append(names, fmt.Sprint(sizePrefix, f.MessageBytesMax))
	}
	if f.LocalLogins {
		names = append(names, loginPrefix+"local")
	}
	for _, backend := range slices.Sorted(maps.Keys(f.LoginProbes)) {
		names = append(names, loginPrefix+backend)
	}
	return names
}

// missingEntrances describes the listeners and login backends of the primary that a standby lacks, or returns "".
func (f *Facts) missingEntrances(standby Account) string {
	if !standby.usable() {
		return ""
	}
	has, needed := strings.Fields(standby.Entrances), f.entrances()
	if f.Standby {
		needed = strings.Fields(f.Link.PrimaryEntrances)
	}
	var missing []string
	for _, name := range needed {
		backend, logsIn := strings.CutPrefix(name, loginPrefix)
		setting, public := strings.CutPrefix(name, publicPrefix)
		switch {
		case slices.Contains(has, name):
		case strings.HasPrefix(name, sizePrefix):
			if largestMessage(has) < largestMessage(needed) {
				missing = append(missing, "messages as large as the primary's max-message-bytes")
			}
		case public && slices.Contains(has, setting):
			missing = append(missing, "a listener "+setting+" that other hosts can reach")
		case public: // the listener itself is named
		case logsIn:
			missing = append(missing, "the login backend "+backend)
		default:
			missing = append(missing, "the listener "+name)
		}
	}
	if len(missing) == 0 {
		return ""
	}
	return list(missing)
}

func largestMessage(entrances []string) (bytes int64) {
	for _, name := range entrances {
		if number, ok := strings.CutPrefix(name, sizePrefix); ok {
			bytes, _ = strconv.ParseInt(number, 10, 64) // a malformed size allows no message
		}
	}
	return bytes
}

// halt returns the finding that replication has halted, or nil. Only a group's leader notices that.
func (f *Facts) halt() *api.Problem { return f.anyFinding(standbySide(f), api.ProblemLinkHalted) }

// anyFinding returns a finding with one of the ids, from those given or from another member's report, or nil.
func (f *Facts) anyFinding(found []api.Problem, ids ...string) *api.Problem {
	for _, m := range f.answering() {
		found = append(found, m.Report.Findings...)
	}
	if i := slices.IndexFunc(found, func(p api.Problem) bool { return slices.Contains(ids, p.ID) }); i >= 0 {
		return &found[i]
	}
	return nil
}

// loss is Link.loss, unless this standby may be missing older messages too.
func (f *Facts) loss() *float64 {
	if f.incomplete() != "" {
		return nil
	}
	return f.Link.loss()
}

// unfitStandbys reports a standby that could not take over, unless it has sent a problem of its own.
func unfitStandbys(f *Facts) []api.Problem {
	if f.role() != api.RolePrimary || f.Link.alert() != nil {
		return nil
	}
	for _, r := range f.Link.standbys() {
		a, _ := f.account(r.Name)
		if missing := f.missingEntrances(a); missing != "" {
			return []api.Problem{{
				ID: api.ProblemStandbyUnfit, Severity: api.Warning, About: r.Name, What: "The standby could not serve all clients",
				Why:    sentence(r.Name + " has no settings for " + missing),
				Remedy: "Give the nodes of both sites the same listeners, login backends and limits, and restart them.",
			}}
		}
		if a.Obstacle != "" {
			return []api.Problem{{
				ID: api.ProblemStandbyUnfit, Severity: api.Warning, About: r.Name, What: "The standby could not take over",
				Why: sentence(r.Name + " reports: " + a.Obstacle), Remedy: "On the standby, run: understudy problems",
			}}
		}
	}
	return nil
}

// strandedSidecars reports the applications that a promotion of this standby would leave without a broker.
func strandedSidecars(f *Facts) []api.Problem {
	c := f.Link.Connections
	if c == nil || c.Stranded+c.StrandedSidecars == 0 || f.Link.standbyState().State != api.ReplicationOK {
		return nil
	}
	return []api.Problem{{
		ID: api.ProblemSidecarStranded, Severity: api.Warning, What: "Sidecars cannot reach the standby",
		Why: fmt.Sprintf("After a failover, their applications would find no node. The hosts include %s.", list(c.StrandedHosts)),
		Remedy: "Check that the sidecars' CA has signed this site's certificate, and that the AMQP port is open to their hosts. " +
			"Set amqp-advertise to an address that they can reach, or give each sidecar this site's address with another --to.",
	}}
}
