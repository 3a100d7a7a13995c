package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// commandLine has the words that follow the name of a subcommand.
type commandLine []string

func (c commandLine) has(flag string) bool { return slices.Contains(c, flag) }

// word returns an argument, or "".
func (c commandLine) word(i int) string {
	if i < 0 || i >= len(c) {
		return ""
	}
	return c[i]
}

// value returns the word after a flag, or "".
func (c commandLine) value(flag string) string {
	if !c.has(flag) {
		return ""
	}
	return c.word(slices.Index(c, flag) + 1)
}

// numberIn returns the number that a word spells, or 0.
func numberIn(word string) uint64 {
	number, _ := strconv.ParseUint(word, 10, 64)
	return number
}

// subcommand is a subcommand of understudy that the operator can give.
type subcommand struct {
	routes  []string // the changing routes that it uses, as in tidy/testdata/routes.txt
	role    string   // the role of the site for which it is meant, or ""
	shownAt string   // a route that shows its progress, or ""
	// invent returns random arguments; nil stands for none.
	invent func(d *disasterRun, at *Node, random *rand.Rand) string
	run    func(d *disasterRun, at *Node, line commandLine) error
}

// The steps that the operator can take beside the subcommands.
const (
	outage      = "restart a site after an outage"
	hastyRemedy = "follow a remedy without regard to its conditions"
)

// subcommands returns the subcommands of the search by name.
func subcommands() map[string]subcommand {
	all := pairSubcommands()
	maps.Copy(all, clusterSubcommands())
	maps.Copy(all, offlineSubcommands())
	return all
}

func inventedCommands() []string {
	return append(slices.Sorted(maps.Keys(subcommands())), outage, hastyRemedy)
}

// oneOf returns a function that picks one of some texts as the arguments.
func oneOf(arguments ...string) func(*disasterRun, *Node, *rand.Rand) string {
	return func(_ *disasterRun, _ *Node, random *rand.Rand) string { return Pick(random, arguments) }
}

// plainRequest returns a subcommand that sends one fixed request to the site with a role.
func plainRequest(role, method, path string, body any) subcommand {
	return subcommand{
		routes: []string{path + " " + method}, role: role,
		run: func(d *disasterRun, at *Node, _ commandLine) error { return d.send(at, method, path, body, nil) },
	}
}

// invent gives a command with random arguments, mostly at the site for which it is meant. It
// returns a route that shows the command's progress, or "".
func (d *disasterRun) invent(name string, random *rand.Rand) (shownAt string) {
	d.observeAll()
	switch name {
	case outage:
		d.restartAfterOutage(random)
		return "/api/link"
	case hastyRemedy:
		d.followHastily(random)
		return "/api/link"
	}
	c := subcommands()[name]
	nodes := d.up(d.Nodes())
	if meant := d.withRole(c.role); c.role != "" && len(meant) > 0 && random.IntN(6) > 0 {
		nodes = meant
	}
	if len(nodes) == 0 {
		nodes = d.Nodes()
	}
	at := Pick(random, nodes)
	if c.invent != nil {
		name = strings.TrimSpace(name + " " + c.invent(d, at, random))
	}
	if flag := forcingFlag.FindStringIndex(name); flag != nil && d.repertoire.unforced {
		name = strings.TrimSpace(name[:flag[0]])
	}
	err := d.say(at, name)
	if online := len(c.routes) > 0; online && random.IntN(2) == 0 { // insist, so as to act as soon as a refusal ends
		for end := time.Now().Add(time.Second); refused(err) && time.Now().Before(end); {
			time.Sleep(400 * time.Millisecond)
			err = d.say(at, name)
		}
	}
	if err == nil && strings.Contains(name, " move ") && random.IntN(3) == 0 { // a change of mind
		time.Sleep(Between(random, 0, 2*time.Second>>random.IntN(16)))
		_ = d.say(at, name+" --cancel") // the schedule has the answer
	}
	return c.shownAt
}

// restartAfterOutage stops the primary for long enough that its standby may take over.
func (d *disasterRun) restartAfterOutage(random *rand.Rand) {
	if primary := d.withRole(api.RolePrimary); len(primary) > 0 {
		d.stopSite(primary[0].Site, random)
		d.wait(Between(random, 3*time.Second, 8*time.Second))
	}
	d.repairAll()
}

// parseCommand splits a command line into the longest name of a subcommand, and the other words.
func parseCommand(text string) (name string, line commandLine) {
	words := strings.Fields(text)
	all := subcommands()
	for length := min(3, len(words)); length > 0; length-- {
		name = strings.Join(words[:length], " ")
		if _, known := all[name]; known {
			return name, words[length:]
		}
	}
	return "", nil
}

// say gives a command at a node, and adds it to the schedule with its answer.
func (d *disasterRun) say(at *Node, text string) error {
	if text == giveUpNode {
		d.Eventf("%s is given up", at.Name)
		d.dismiss(at)
		return nil
	}
	name, line := parseCommand(text)
	d.Eventf("%s$ understudy %s", at.Name, text)
	err := subcommands()[name].run(d, at, line)
	d.Eventf("    %v", cmp.Or(err, errors.New("done")))
	return err
}

// refused reports whether a request is known to have had no effect.
func refused(err error) bool {
	if err == nil || strings.Contains(err.Error(), "this cluster was promoted, but") {
		return false
	}
	return strings.Contains(err.Error(), ": 40") || strings.Contains(err.Error(), "connection refused")
}

func pairSubcommands() map[string]subcommand {
	switchover := subcommand{
		routes: []string{switchoverPath + " POST"}, role: api.RoleStandby, shownAt: "/api/link",
		invent: oneOf("", "--no-wait"), run: (*disasterRun).switchOver,
	}
	claim := forcible(failoverPath+"claim", false)
	claim.role = "" // it is meant for a cluster that is held back
	return map[string]subcommand{
		"standby promote": {
			routes: []string{"/api/link/promote POST"}, role: api.RoleStandby, shownAt: "/api/link",
			invent: oneOf("", "", "--force"), run: (*disasterRun).promote,
		},
		"standby switchover": switchover,
		"standby cancel":     plainRequest(api.RoleStandby, http.MethodDelete, switchoverPath, nil),
		"standby invite": {
			routes: []string{"/api/link/invitations POST"}, role: api.RolePrimary, shownAt: "/api/link", run: (*disasterRun).pairAnew,
		},
		"standby rejoin": {
			routes: []string{"/api/link/rejoin POST"}, role: api.RolePrimary, shownAt: "/api/link",
			invent: oneOf("", "", "", "", "--data DIR", "--data DIR --seed"), run: (*disasterRun).rejoin,
		},
		"standby forget": {
			routes: []string{"/api/link/readers/{} DELETE"}, role: api.RolePrimary, invent: (*disasterRun).anyReader,
			run: (*disasterRun).forget,
		},
		"failover enable":  {routes: []string{failoverPath + "enable POST"}, role: api.RolePrimary, run: (*disasterRun).enableFailover},
		"failover disable": forcible(failoverPath+"disable", true),
		"failover reset":   forcible(failoverPath+"reset", true),
		"failover claim":   claim,
		"standby unpair":   standbyRemoval(),
		"failover pause":   plainRequest(api.RolePrimary, http.MethodPost, failoverPath+"pause", api.FailoverChange{}),
		"failover resume":  plainRequest(api.RolePrimary, http.MethodPost, failoverPath+"resume", api.FailoverChange{}),
		"standby mode": {
			role: api.RolePrimary, invent: oneOf("sync", "sync --on-loss degrade(4s)", "default"), run: (*disasterRun).setClusterMode,
		},
		"policies set": {
			routes: []string{"/api/policies/{}/{} PUT"}, role: api.RolePrimary, invent: oneOf("async", "bounded", "sync"),
			run: (*disasterRun).setLinkPolicy,
		},
		"policies delete": {
			routes: []string{"/api/policies/{}/{} DELETE"}, role: api.RolePrimary,
			run: func(d *disasterRun, at *Node, _ commandLine) error {
				return d.send(at, http.MethodDelete, "/api/policies/"+queueVhost+"/link", nil, nil)
			},
		},
		"backup set": {
			routes: []string{backupPath + " PUT"}, role: api.RolePrimary,
			run: func(d *disasterRun, at *Node, _ commandLine) error {
				return d.send(at, http.MethodPut, backupPath, d.backups().store.plan, nil)
			},
		},
		"backup run": {
			routes: []string{backupPath + "/download POST"}, role: api.RolePrimary,
			run: func(d *disasterRun, at *Node, _ commandLine) error { return d.backups().runBackup(at) },
		},
		"vhosts restore": {
			routes: []string{"/api/vhosts/{}/restore POST", "/api/vhosts/{}/restore/parts POST"}, role: api.RolePrimary,
			invent: oneOf(queueVhost+" --as copy", queueVhost+" --as "+queueVhost, queueVhost),
			run: func(d *disasterRun, at *Node, line commandLine) error {
				ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
				defer cancel()
				_, err := vhostRestore{from: d.store.Place, vhost: line.word(0), as: line.value("--as"), via: viaNode(at)}.run(ctx, d.World)
				return err
			},
		},
		"backup delete": plainRequest(api.RolePrimary, http.MethodDelete, backupPath, nil),
		"go-live":       plainRequest(api.RolePrimary, http.MethodPost, "/api/go-live", nil),
	}
}

// observeBefore observes all nodes before a command, and returns the state of the one that gets it.
func (d *disasterRun) observeBefore(at *Node) (api.Link, error) {
	d.observeAll()
	return d.observe(at)
}

// promote promotes a standby. With --force, the product announces the loss that the plan states, and warns that both
// sites may confirm.
// With --force the command also revives a fenced cluster, which gives up the other site.
func (d *disasterRun) promote(at *Node, line commandLine) error {
	before, err := d.observeBefore(at)
	if err != nil {
		return err
	}
	began := time.Now()
	var report api.Promotion
	err = d.send(at, http.MethodPost, fmt.Sprint("/api/link/promote?force=", line.has("--force")), nil, &report)
	cluster := cmp.Or(report.Cluster, before.Cluster)
	wasStandby := before.Role == api.RoleStandby || cluster != before.Cluster
	if !refused(err) && wasStandby && line.has("--force") {
		h := d.histories.of(cluster)
		h.lossy = true
		h.unguarded = true
	}
	if !refused(err) && !wasStandby && line.has("--force") && (before.Fenced || report.Kind == api.PromotionRevived) {
		d.histories.revive(cluster, began, statedTime(report.CompleteUntil))
	}
	return err
}

// switchOver asks for a switchover. With --no-wait it does so as the web UI does.
func (d *disasterRun) switchOver(at *Node, line commandLine) error {
	return d.send(at, http.MethodPost, fmt.Sprint(switchoverPath, "?wait=", !line.has("--no-wait")), api.Switchover{DrainSeconds: 1}, nil)
}

func (d *disasterRun) rejoin(at *Node, line commandLine) error {
	if line.has("--data") {
		return d.rejoinOffline(at.Site.Other(), line.has("--seed"))
	}
	return d.send(at, http.MethodPost, "/api/link/rejoin", nil, nil)
}

// pairAnew creates an invitation, and with it sets up an empty standby at the other site.
func (d *disasterRun) pairAnew(at *Node, _ commandLine) error {
	var invitation api.Invitation
	if err := d.send(at, http.MethodPost, invitationPath, api.NewInvitation{}, &invitation); err != nil || d.repertoire.setup != nil {
		return err
	}
	standby := at.Site.Other()
	d.emptySite(standby)
	delete(d.replaced, standby) // the primary's problems are now about the new standby
	for _, n := range standby.Nodes {
		n.Config.PairFile = n.WriteFile("invitation", invitation.Invitation)
	}
	standby.Start()
	return nil
}

// emptySite gives a site new machines with the names of its first ones.
func (d *disasterRun) emptySite(s *Site) {
	d.Eventf("site %s gets empty data directories", s.Name)
	for _, n := range s.Nodes {
		n.Kill()
	}
	s.Nodes = slices.Clone(d.founders[s])
	for _, n := range s.Nodes {
		d.empty(n)
	}
	d.replaced[s] = true
	delete(d.removed, s)
}

// forget forgets a reader. With --force it warns that both sites may confirm.
func (d *disasterRun) forget(at *Node, line commandLine) error {
	before, _ := d.observeBefore(at) // the request then fails too
	began, force := time.Now(), line.has("--force")
	name := commandLine(slices.DeleteFunc(slices.Clone(line), func(word string) bool { return word == "--force" })).word(0)
	err := d.send(at, http.MethodDelete, fmt.Sprint("/api/link/readers/", name, "?force=", force), nil, nil)
	if force && !refused(err) {
		d.histories.override(before.Cluster, began)
	}
	return err
}

func (d *disasterRun) anyReader(at *Node, random *rand.Rand) string {
	if holds := d.links[at].Holds; len(holds) > 0 {
		return Pick(random, holds).Name
	}
	return "nobody"
}

func (d *disasterRun) enableFailover(at *Node, _ commandLine) error {
	err := d.send(at, http.MethodPost, failoverPath+"enable", api.FailoverChange{}, nil)
	d.wantsFailover = d.wantsFailover || err == nil
	return err
}

// withdrawPromise records that automatic failover may be off.
func (d *disasterRun) withdrawPromise() {
	d.wantsFailover = false
	d.promised = false
}

// forcible returns a subcommand for the primary whose flag --force warns that both sites may confirm
// from then on. If endsFailover is set, it may turn automatic failover off.
func forcible(path string, endsFailover bool) subcommand {
	run := func(d *disasterRun, at *Node, line commandLine) error {
		before, err := d.observeBefore(at)
		if err != nil {
			return err
		}
		began := time.Now()
		err = d.send(at, http.MethodPost, path, map[string]bool{"force": line.has("--force")}, nil)
		if !refused(err) && endsFailover {
			d.withdrawPromise()
		}
		if !refused(err) && line.has("--force") {
			d.histories.override(before.Cluster, began)
		}
		return err
	}
	return subcommand{routes: []string{path + " POST"}, role: api.RolePrimary, invent: oneOf("", "--force"), run: run}
}

func standbyRemoval() subcommand {
	c := forcible("/api/link/standby/unpair", true)
	remove := c.run
	c.run = func(d *disasterRun, at *Node, line commandLine) error {
		err := remove(d, at, line)
		d.removed[at.Site.Other()] = d.removed[at.Site.Other()] || !refused(err)
		return err
	}
	return c
}

func (d *disasterRun) setLinkPolicy(at *Node, line commandLine) error {
	mode := line.word(0)
	d.histories.asynchronous[queueVhost] = d.histories.asynchronous[queueVhost] || mode != "sync"
	policy := map[string]any{"pattern": ".*", "apply-to": "vhost", "definition": map[string]string{"link-confirm": mode}}
	return d.send(at, http.MethodPut, "/api/policies/"+queueVhost+"/link", policy, nil)
}

func (d *disasterRun) setClusterMode(at *Node, line commandLine) error {
	const path = "/api/global-parameters/" + api.ModeParameter
	if line.word(0) != "sync" {
		return d.send(at, http.MethodDelete, path, nil, nil)
	}
	keys := map[string]string{"link-confirm": "sync"}
	if line.has("--on-loss") {
		keys["link-on-loss"] = line.value("--on-loss")
	}
	return d.send(at, http.MethodPut, path, map[string]any{"value": keys}, nil)
}
