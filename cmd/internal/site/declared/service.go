package declared

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/autobackup"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// by is the author of the settings' changes in the audit log.
	by = "(settings)"
	// recordPrefix begins the names of the parameters with the applied values' digests. Its zero byte hides them.
	recordPrefix = "\x00declared/"

	stepInterval  = time.Second
	idleInterval  = 10 * time.Second
	commitTimeout = 10 * time.Second
)

// Options connect a Service to its node.
type Options struct {
	Config  *config.Config
	Logger  *slog.Logger
	Groups  *groups.Set
	Site    *standby.Site
	Pairing *pairing.Service
	Asker   *Asker // nil without the setting sites
	Backups *autobackup.Service
	Audit   func(audit.Event)
	// Secrets returns the fingerprints of the values in force, by the name of a secret.
	Secrets func() map[string][]string
	Node    interface {
		Ready() error
		ClusterID() string
		ClientAddress() string
	}

	// These are the implementations of the admin API.
	Cluster interface {
		Cluster() api.Cluster
		SetGlobalParameter(ctx context.Context, by, name string, value json.RawMessage) error
	}
	AddMember func(ctx context.Context, by string, m api.NewMember) error
	Forget    func(ctx context.Context, reader string) error
}

// Service applies a running node's settings while it leads the primary, and answers empty nodes.
type Service struct {
	o        Options
	findings atomic.Pointer[[]api.Problem]
	compared atomic.Pointer[Survey] // the last one of compare; it has no answers unless this node leads
}

// wantedMethod returns the digests of a node's settings, by name.
var wantedMethod = peer.Method[peer.None, map[string]string]{Name: "declared"}

// New returns a Service, and registers its handler for the other nodes.
func New(o Options) *Service {
	s := &Service{o: o}
	s.findings.Store(new([]api.Problem))
	s.compared.Store(new(Survey))
	wantedMethod.Serve(o.Groups.Peers(), func(peer.None) map[string]string {
		digests := map[string]string{}
		for _, x := range s.settings() {
			digests[x.name] = x.digest()
		}
		return digests
	})
	return s
}

// setting is one part of the declared protection.
type setting struct {
	name    string
	value   any   // nil unless it is declared
	invalid error // why the value cannot be read
	holds   func() bool
	apply   func(context.Context) error
	command string // has the same effect
	// provisional, unless it is nil, reports whether the invitation of an empty site may still undo the setting. If the
	// setting were recorded, that would pass for an operator's command, and the pair would stay unprotected.
	provisional func() bool
}

func (x *setting) digest() string {
	if x.value == nil {
		return ""
	}
	text, _ := json.Marshal(x.value) // the values have nothing that can fail
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

// record stores the digest of an applied value, or removes it if digest is empty.
func record(ctx context.Context, set *groups.Set, name, digest string) error {
	stored := func() bool { return set.Parameter(recordPrefix+name) == digest }
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if _, err := set.CatchUp(ctx, groups.System); err != nil || stored() {
		return err
	}
	return set.Commit(ctx, groups.System, entry.Append(nil, &entry.Parameter{Name: recordPrefix + name, Value: digest}), stored)
}

// lastSites returns the value of the setting sites with which the cluster last served. Backups have it too.
func lastSites(set *groups.Set) string { return set.Parameter(recordPrefix + sitesName) }

// RanHere reports whether a restored cluster's deployment had this node's hosts. Otherwise it may be a copy.
func RanHere(set *groups.Set, cfg *config.Config) bool { return listsNode(lastSites(set), cfg) }

// listsNode allows for sites that name their own nodes by internal addresses, as in the chart. The value of another
// site then differs, but has the address that this node advertises.
func listsNode(sites string, cfg *config.Config) bool {
	isListed := func(s config.Site) bool {
		return s.Name == cfg.SiteName && slices.Contains(s.Addresses, cfg.LinkAdvertise)
	}
	last, _ := config.ParseSites(sites) // a node has validated the value
	return sites == cfg.Sites || slices.ContainsFunc(last, isListed)
}

// Forget makes a restored cluster apply all settings again, because a restore turns failover off.
func Forget(ctx context.Context, set *groups.Set) error {
	return errors.Join(record(ctx, set, modeName, ""), record(ctx, set, failoverName, ""), record(ctx, set, backupName, ""))
}

// Tasks returns the tasks that apply the settings, and that look for a second primary.
func (s *Service) Tasks() []task.Task {
	compare := task.Task{Name: "other nodes' settings", Interval: compareInterval, Step: s.compare}
	apply := task.Task{Name: "declared protection", Interval: stepInterval, On: s.o.Groups.Changes(), Step: s.step}
	return []task.Task{apply, s.watchTask(), s.unpinTask(), compare}
}

// Problems returns the settings that are not in force. Only a leader has any.
func (s *Service) Problems() []api.Problem { return *s.findings.Load() }

func (s *Service) step(ctx context.Context) error {
	var found []api.Problem
	defer s.findings.Store(&found)
	if !s.o.Groups.Leads(groups.System) {
		return nil
	}
	declares := s.o.Config.Sites != ""
	if declares {
		found = s.checkSites()
	}
	if sites := s.o.Config.Sites; declares && s.serves() == nil && lastSites(s.o.Groups) != sites {
		_ = record(ctx, s.o.Groups, sitesName, sites) // the next step repeats it
	}
	for _, x := range s.settings() {
		declares = declares || x.value != nil || x.invalid != nil
		if s.serves() != nil {
			continue
		}
		if why, remedy := s.reconcile(ctx, &x); why != "" {
			found = append(found, notInForce(x.name, why, remedy))
		}
	}
	s.recordRecipients(ctx)
	switch {
	case len(found) > 0, declares && s.serves() != nil && !s.o.Groups.IsStandby():
		return task.Again
	case declares: // a file of the settings can change
		return task.After(idleInterval)
	}
	return nil
}

func notInForce(name, why, remedy string) api.Problem {
	return api.Problem{
		ID: api.ProblemSettingsNotInForce, Severity: api.Warning, About: name,
		What: "The setting " + name + " is not in force", Why: why, Remedy: remedy,
	}
}

// reconcile applies a setting whose value has changed, and returns why it is not in force, or "".
func (s *Service) reconcile(ctx context.Context, x *setting) (why, remedy string) {
	const retries = "Remove the cause. The primary keeps trying."
	wanted := x.digest()
	switch applied := s.o.Groups.Parameter(recordPrefix + x.name); {
	case x.invalid != nil:
		return x.invalid.Error() + ".", retries
	case wanted == applied && (wanted == "" || x.holds()):
		return "", ""
	case wanted == applied: // applying it again would undo an operator's command, possibly in an emergency
		return "A command has changed it since.", "To return to it, run: " + x.command + ". Otherwise change the setting."
	}
	// During a rolling restart, each change of the leader would otherwise switch between the old value and the new.
	digests, _ := wantedMethod.CallAll(ctx, s.o.Groups.Peers(), s.o.Groups.Members(), peer.None{})
	for _, node := range slices.Sorted(maps.Keys(digests)) {
		if digests[node][x.name] != wanted {
			return fmt.Sprintf("Node %d has another value.", node), "Give all nodes the same settings, and restart them one at a time."
		}
	}
	provisional := x.provisional != nil && x.provisional() // first, because it may end between holds and the record
	var err error
	if wanted != "" && !x.holds() {
		if err = x.apply(ctx); err == nil {
			s.o.Logger.Info("applied a setting", "setting", x.name)
		}
	}
	if err = cmp.Or(err, ctx.Err()); err == nil && !provisional {
		err = record(ctx, s.o.Groups, x.name, wanted)
	}
	if err != nil {
		return "It cannot be applied: " + err.Error() + ".", retries
	}
	return "", ""
}

// checkSites reports the nodes and the site that have never arrived. No other check misses them.
func (s *Service) checkSites() (found []api.Problem) {
	const remedy = "Start the missing nodes. Each one that waits gives the reason in its log, and at /health/ready."
	listed, _ := s.o.Config.Members() // the settings were validated
	members, voters := len(s.o.Groups.Members()), len(s.o.Groups.Status(groups.System).Voters)
	if members < len(listed) || voters < min(len(listed), 3) {
		why := fmt.Sprintf("It lists %d nodes, but the cluster has %d, of which %d vote.", len(listed), members, voters)
		found = append(found, notInForce("cluster", why, remedy))
	}
	if name := s.missingSite(); name != "" && s.serves() == nil {
		found = append(found, notInForce("sites", "Site "+name+" is not this cluster's standby.", remedy))
	}
	if site, ok := s.unlistedSite(); ok {
		found = append(found, s.describeUnlisted(site))
	}
	return append(found, s.compared.Load().differences()...)
}

func (s *Service) describeUnlisted(site roster.Site) api.Problem {
	list, forget := s.o.Site.Sites(), "understudy standby forget "
	if site.Cluster == list.Required {
		forget += "--force "
	}
	reader := standby.ReaderName(site.Cluster)
	if site.Source == "" {
		reader = standby.FormerName(site.Cluster)
	}
	removal := "stop them permanently, and run at the primary: " + forget + reader
	if site.Cluster == list.Primary {
		removal = "first run at this site: understudy standby switchover"
	}
	return notInForce("sites", "It lacks the nodes of site "+cmp.Or(site.Name, site.Cluster)+". "+unlistedRisk,
		"To keep them, give them a site-name, and add them to the setting on all nodes. To remove them, "+removal)
}

// missingSite returns the name of a listed site that this cluster does not know as a standby or a former primary, or "".
func (s *Service) missingSite() string {
	others := s.o.Config.OtherSites()
	if len(others) == 1 && len(s.o.Pairing.Keyring().Sources())+len(s.o.Site.StandbyPositions()) > 0 { // it may be loading its snapshot
		return ""
	}
	for _, site := range others {
		if len(s.o.Site.ClustersAt(site)) == 0 {
			return site.Name
		}
	}
	return ""
}

// unlistedSite returns a site in the list of sites whose nodes the setting sites lacks.
func (s *Service) unlistedSite() (roster.Site, bool) {
	own, list := s.o.Node.ClusterID(), s.o.Site.Sites()
	for _, x := range list.Sites {
		replicates := x.Source == list.Primary || x.Cluster == list.Primary
		if (replicates || x.Name != "") && x.Cluster != own && !s.compared.Load().lists(s.o.Config.DeclaredSites(), x) {
			return x, true
		}
	}
	return roster.Site{}, false
}
