package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	// remedyTimeout is the time in which the remedies must lead to a protected pair.
	remedyTimeout = 3 * time.Minute
	// The operator follows a remedy once it has been printed for mildDelay, or for graveDelay if it
	// gives up data, because most problems end by themselves.
	mildDelay  = 3 * time.Second
	graveDelay = 14 * time.Second
	// remedyRepeat is the time after which the operator follows the same remedy again.
	remedyRepeat = 15 * time.Second

	// setWitness is the step that gives every node another witness.
	setWitness = "set witness to a new store"
	// giveUpNode is the step that takes away a node which a rejoin has left behind.
	giveUpNode = "stop this node and move its data aside"
)

// A remedyStep is a command that the product has advised, with the node at which to give it.
type remedyStep struct {
	at      *Node
	command string
	applies bool   // the condition under which it was advised is true
	then    string // setWitness if that must follow the command, or ""
}

func (s remedyStep) key() string { return s.at.Site.Name + ": " + s.command }

// forcesService reports whether the step makes a site serve that does not.
func (s remedyStep) forcesService() bool {
	name, _ := parseCommand(s.command)
	return slices.Contains([]string{"standby promote", "failover claim", "recover", "restore"}, name)
}

// competes reports whether a step would make a site serve although a node of the other does. That
// node may be nil. A standby that is recovered stays one.
func (d *disasterRun) competes(s remedyStep, active *Node) bool {
	name, line := parseCommand(s.command)
	staysStandby := name == "recover" && !line.has("--former") && d.links[s.at].Role == api.RoleStandby
	return active != nil && active.Site != s.at.Site && s.forcesService() && !staysStandby
}

func (s remedyStep) delay() time.Duration {
	if s.forcesService() || graveCommand.MatchString(s.command) {
		return graveDelay
	}
	return mildDelay
}

var (
	sentenceEnd    = regexp.MustCompile(`\.(\s+|$)`)
	advisedCommand = regexp.MustCompile("understudy ((?:[^,;:`\"\\\\ ]+ ?)+)")
	advisedFlag    = regexp.MustCompile(`(?:add|use|with) (--force|--discard-missing)\b`)
	clusterID      = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f-]{27}`)
	nodeToStop     = regexp.MustCompile(`stop understudy@(\d+)`)
	graveCommand   = regexp.MustCompile(`--force|standby invite|nodes delete|` + giveUpNode)
	condition      = regexp.MustCompile(`(?i)\bif ([^,:]*)`)
	lossCondition  = regexp.MustCompile(`\b(lost|gone|certainly down|not to return|no longer exists)\b`)
)

// stepsIn returns the commands in a text that a node has printed. about has the nodes of the
// problem, if any.
func (d *disasterRun) stepsIn(text string, speaker *Node, about []string) (steps []remedyStep) {
	for _, sentence := range sentenceEnd.Split(text, -1) {
		applies := d.conditionHolds(sentence, speaker, about) || d.namesFormerSite(sentence, text, speaker)
		sentence, _, replacesWitness := strings.Cut(sentence, setWitness) // the commands after that step are advised again
		for _, match := range advisedCommand.FindAllStringSubmatch(sentence, -1) {
			command := strings.TrimSpace(match[1])
			if name, _ := parseCommand(command); name != "" {
				steps = append(steps, remedyStep{at: d.addressee(sentence, speaker, name), command: command, applies: applies})
			}
		}
		rejoined := slices.ContainsFunc(d.withRole(api.RoleStandby), func(n *Node) bool { return n.Site == speaker.Site })
		if strings.Contains(sentence, giveUpNode) && rejoined {
			steps = append(steps, remedyStep{at: speaker, command: giveUpNode, applies: true})
		}
		if replacesWitness && len(steps) > 0 {
			steps[len(steps)-1].then = setWitness
		}
		if primary := d.withRole(api.RolePrimary); strings.Contains(sentence, "empty data directories") && len(primary) > 0 {
			steps = append(steps, remedyStep{at: primary[0], command: "standby invite", applies: applies})
		}
	}
	return steps
}

// addressee returns the node at which a sentence says to give a command. If the sentence does not
// say, that is the speaker, unless the command is meant for the other role.
func (d *disasterRun) addressee(sentence string, speaker *Node, name string) *Node {
	if match := nodeToStop.FindStringSubmatch(sentence); match != nil {
		return cmp.Or(speaker.Site.nodeWithID(numberIn(match[1])), speaker)
	}
	role := subcommands()[name].role
	switch sentence = strings.ToLower(sentence); {
	case strings.Contains(sentence, "make this cluster serve again"):
		return speaker
	case strings.Contains(sentence, "on the standby"):
		role = api.RoleStandby
	case strings.Contains(sentence, "on the primary"):
		role = api.RolePrimary
	}
	if nodes := d.withRole(role); role != "" && len(nodes) > 0 && !slices.Contains(nodes, speaker) {
		return nodes[0]
	}
	return speaker
}

// conditionHolds reports whether a sentence has no condition, or one about a loss that has happened.
func (d *disasterRun) conditionHolds(sentence string, speaker *Node, about []string) bool {
	match := condition.FindStringSubmatch(sentence)
	if match == nil {
		return true
	}
	other := speaker.Site.Other()
	switch subject := match[1]; {
	case strings.HasPrefix(subject, "the primary was rebuilt"):
		return d.replaced[other]
	case strings.HasPrefix(subject, "it has ended the pairing"):
		return d.removed[speaker.Site]
	case !lossCondition.MatchString(subject):
		return false
	case strings.Contains(subject, "witness"):
		return d.witnessLost
	case strings.Contains(subject, "data directory"): // the operator never starts a node on a wrong one
		return true
	case strings.HasPrefix(subject, "every replica of group"):
		return !d.hasReplica(speaker.Site, numberIn(commandLine(strings.Fields(subject)).value("group")))
	case strings.HasPrefix(subject, "every node of the primary"):
		return d.isEmpty(other)
	case strings.Contains(sentence, "standby forget") || clusterID.MatchString(subject):
		return d.gone(other) || (d.answers(other) && !d.hasCluster(other, sentence))
	case strings.Contains(subject, "to be emptied"): // the operator's choice, if the other site cannot serve either
		return d.gone(other) || !slices.ContainsFunc(slices.Concat(d.withRole(api.RolePrimary), d.withRole(api.RoleStandby)),
			func(n *Node) bool { return n.Site == other })
	case strings.HasPrefix(subject, "the primary") && slices.Contains(d.withRole(api.RolePrimary), speaker):
		return false
	case strings.Contains(subject, "node") || strings.HasPrefix(subject, "they") || strings.Contains(sentence, "nodes delete"):
		left := d.up(speaker.Site.Nodes) // all were started, so the others are lost or refuse to start
		named := func(n *Node) bool { return slices.Contains(about, api.NodeName(n.memberID())) }
		return !slices.ContainsFunc(left, named) && (len(about) > 0 || len(left) < len(speaker.Site.Nodes))
	}
	return d.gone(other)
}

// hasReplica reports whether a surviving node of a site may have a replica of a group.
func (d *disasterRun) hasReplica(s *Site, group uint64) bool {
	return slices.ContainsFunc(d.surviving(s.Nodes), func(n *Node) bool {
		var groups []api.Group
		err := d.Operator.Get(n, "/api/groups", &groups)
		return err != nil || (group < uint64(len(groups)) && groups[group].Role != "remote")
	})
}

// namesFormerSite reports whether a sentence is about the loss of "the other site", and its text
// names that site by a cluster that the site no longer has.
func (d *disasterRun) namesFormerSite(sentence, text string, speaker *Node) bool {
	other := speaker.Site.Other()
	return strings.Contains(sentence, "If the other site is permanently lost") &&
		clusterID.MatchString(text) && (d.answers(other) || d.isEmpty(other)) && !d.hasCluster(other, text)
}

// isEmpty reports whether no node of a site has a copy of the data.
func (d *disasterRun) isEmpty(s *Site) bool {
	return !slices.ContainsFunc(s.Nodes, func(n *Node) bool { return d.stocked[n] })
}

// answers reports whether a node of a site has named its cluster.
func (d *disasterRun) answers(s *Site) bool {
	return slices.ContainsFunc(s.Nodes, func(n *Node) bool { return d.links[n].Cluster != "" })
}

// gone reports whether the cluster that a site last had in the pair will never work again.
func (d *disasterRun) gone(s *Site) bool {
	return d.replaced[s] || d.removed[s] || len(d.surviving(s.Nodes)) <= len(s.Nodes)/2
}

// printedSteps returns the commands that the nodes advise now, and the texts that they are from.
func (d *disasterRun) printedSteps() (steps []remedyStep, texts []string) {
	for _, n := range d.surviving(d.Nodes()) {
		var problems []api.Problem
		_, answers := d.links[n]
		if !n.Running() || (!answers && d.answers(n.Site) && n.process.abandoned.Load()) { // the others speak for it
			continue
		}
		if err := d.Operator.Get(n, "/api/problems", &problems); err != nil {
			problems = []api.Problem{{ID: "its answer", Remedy: err.Error()}}
			if advice := n.process.advice.Load(); advice != nil {
				problems = append(problems, api.Problem{ID: "its output", Remedy: *advice})
			}
		}
		for _, p := range problems {
			if p.ID != api.ProblemStandbyUnhealthy && p.ID != api.ProblemPrimaryUnhealthy && p.ID != "port-without-tls" {
				clusters := strings.Join(clusterID.FindAllString(p.Why, -1), " ")
				steps = append(steps, d.stepsIn(clusters+". "+p.Remedy, n, p.Nodes)...)
				texts = append(texts, fmt.Sprintf("%s: %s: %s. %s REMEDY: %s", n.Name, p.ID, p.What, p.Why, p.Remedy))
			}
		}
	}
	return steps, texts
}

// hasStarted reports whether a node has got further than waiting to join its cluster.
func (d *disasterRun) hasStarted(n *Node) bool {
	_, answers := d.links[n]
	return answers || d.stocked[n] || n.Config.Join == ""
}

// documentedSteps returns the steps that the manual gives where no node can print any: a restore if
// no started node is left, and the setup of a witness, a standby and automatic failover at a primary without them.
func (d *disasterRun) documentedSteps(primary *Node) []remedyStep {
	if !slices.ContainsFunc(d.surviving(d.Nodes()), d.hasStarted) {
		if list := d.usableBackups(); len(list) > 0 {
			return []remedyStep{{at: d.Sites[0].Nodes[0], command: "restore --backup " + list[len(list)-1].ID, applies: true}}
		}
	}
	if primary == nil {
		return nil
	}
	l := d.links[primary]
	hasStandby := slices.ContainsFunc(d.withRole(api.RoleStandby), func(n *Node) bool { return d.links[n].Source == l.Cluster })
	hasStandby = hasStandby && !d.removed[primary.Site.Other()]
	expected := func(h api.LinkHold) bool { return !strings.HasPrefix(h.Name, "backup") }
	switch {
	case d.witnessLost && l.Failover == nil:
		return []remedyStep{{at: primary, command: "failover disable", applies: true, then: setWitness}}
	case !hasStandby && !slices.ContainsFunc(l.Holds, expected):
		return []remedyStep{{at: primary, command: "standby invite", applies: true}}
	case hasStandby && l.Failover == nil:
		return []remedyStep{{at: primary, command: "failover enable", applies: true}}
	}
	return nil
}

// activeNode returns a node that serves clients, or nil. If both sites do, the operator keeps the
// site that has removed the other from the pair, or else that of the newer generation.
func (d *disasterRun) activeNode() (active *Node) {
	preferred := func(n *Node) bool {
		if d.removed[n.Site] != d.removed[active.Site] {
			return d.removed[active.Site]
		}
		return d.links[n].Generation > d.links[active].Generation
	}
	for _, n := range d.withRole(api.RolePrimary) {
		if (active == nil || preferred(n)) && n.shows("/health/active", true) == nil {
			active = n
		}
	}
	return active
}

// followRemedies gives the commands that the product advises until the sites are a protected pair,
// and returns a node of the site that serves. After a failure that may be nil.
func (d *disasterRun) followRemedies() (primary *Node) {
	d.Eventf("the operator now follows the remedies")
	due := map[string]time.Time{}
	for end := time.Now().Add(remedyTimeout); ; time.Sleep(2 * time.Second) {
		d.observeAll()
		primary = d.activeNode()
		if primary != nil && d.promised && d.links[primary].Failover == nil {
			d.Errorf("automatic failover is off at %s, although the operator has not turned it off", primary.Name)
			return primary
		}
		unmet := d.protectedPair(primary)
		if unmet == nil {
			d.Eventf("the sites are a protected pair, whose primary is %s", primary.Site.Name)
			return primary
		}
		steps, texts := d.printedSteps()
		if time.Now().After(end) {
			d.Errorf("the remedies do not lead to a protected pair: %v\n%s", unmet, strings.Join(texts, "\n"))
			return primary
		}
		d.followFirstDue(append(steps, d.documentedSteps(primary)...), due, primary)
	}
}

// followFirstDue follows the first step that has been advised for long enough. due has the times
// from which the steps may be followed. active is a node that serves, or nil.
func (d *disasterRun) followFirstDue(steps []remedyStep, due map[string]time.Time, active *Node) {
	steps = slices.DeleteFunc(steps, func(s remedyStep) bool { return !s.applies || d.competes(s, active) })
	advised := map[string]time.Time{}
	for _, s := range steps {
		advised[s.key()] = time.Now().Add(s.delay())
	}
	for key := range due {
		if _, still := advised[key]; !still {
			delete(due, key)
		}
	}
	for _, s := range steps {
		if _, known := due[s.key()]; !known {
			due[s.key()] = advised[s.key()]
		}
	}
	if i := slices.IndexFunc(steps, func(s remedyStep) bool { return !time.Now().Before(due[s.key()]) }); i >= 0 {
		if d.follow(steps[i], active, 3) == nil && steps[i].then == setWitness {
			d.replaceWitness()
		}
		d.repairAll()
		due[steps[i].key()] = time.Now().Add(remedyRepeat)
	}
}

// follow gives a command. If that is refused, it follows the refusal's advice, up to a depth.
func (d *disasterRun) follow(s remedyStep, active *Node, depth int) error {
	err := d.say(s.at, s.command)
	if err == nil || depth == 0 {
		return err
	}
	advised := d.stepsIn(err.Error(), s.at, nil)
	if flag := advisedFlag.FindStringSubmatch(err.Error()); flag != nil && !strings.HasSuffix(s.command, flag[1]) {
		advised = append(advised, remedyStep{at: s.at, command: s.command + " " + flag[1], applies: true})
	}
	for _, next := range advised {
		if next.applies && next.command != s.command && !d.competes(next, active) {
			return d.follow(next, active, depth-1)
		}
	}
	return err
}

// followHastily gives one of the commands that the nodes advise, whether or not its condition holds.
// It first waits a few seconds for any advice.
func (d *disasterRun) followHastily(random *rand.Rand) {
	for range 8 {
		if steps, _ := d.printedSteps(); len(steps) > 0 {
			s := Pick(random, steps)
			_ = d.say(s.at, s.command) // the schedule has the answer
			return
		}
		if len(d.repairs) == 0 && len(d.up(d.Nodes())) == len(d.Nodes()) {
			return
		}
		d.wait(time.Second)
	}
}

// protectedPair returns nil if every node is ready or drained, the other site replicates from a
// primary, and automatic failover protects the pair.
func (d *disasterRun) protectedPair(primary *Node) error {
	if primary == nil {
		return errors.New("no site serves clients")
	}
	if lost := slices.IndexFunc(d.Nodes(), func(n *Node) bool { return d.lost[n] }); lost >= 0 {
		return errors.New(d.Nodes()[lost].Name + " is lost, and still a member")
	}
	for _, n := range d.Nodes() {
		unready := d.Operator.Ready(n)
		if unready != nil && strings.Contains(unready.Error(), api.ErrDrained.Error()) { // the operator has asked for that
			unready = nil
		}
		if err := errors.Join(d.hasRole(n, primary.Site, d.links[primary].Cluster), unready); err != nil {
			return err
		}
	}
	return nil
}
