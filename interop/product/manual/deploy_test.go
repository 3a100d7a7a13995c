package manual

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// deployment follows sections of the manual on the hosts of two sites.
type deployment struct {
	*sites
	pages map[string]*page
	sent  []string // the messages that the queue orders must hold
	// restoreFlags are the flags with which the reader chooses the backup or the time to restore.
	restoreFlags string
}

// procedure is one task of an operator.
type procedure struct {
	name     string
	given    func(*deployment) // brings about the situation, if the previous procedure has not
	sections []string          // the sections that the operator follows, as "page#anchor"
	then     func(*deployment) // checks the result
}

func newDeployment(t *testing.T, all map[string]*page) *deployment {
	return &deployment{sites: &sites{newShell(t), roles{firstSite, secondSite, firstWitness, secondWitness}}, pages: all}
}

// performAll performs procedures in order, each as a subtest. It stops at a procedure that does
// not reach its end, because the next one would begin in an unknown state.
func (d *deployment) performAll(t *testing.T, procedures []procedure) {
	for _, p := range procedures {
		interrupted := false
		t.Run(p.name, func(t *testing.T) {
			d.t = t
			interrupted = true
			d.perform(p)
			interrupted = false
		})
		d.t = t
		if interrupted {
			t.FailNow()
		}
	}
}

func (d *deployment) perform(p procedure) {
	if p.given != nil {
		p.given(d)
	}
	for _, name := range p.sections {
		d.section(name)
	}
	d.restoreFlags = ""
	d.findPrimary()
	if p.then != nil {
		p.then(d)
	}
}

// section follows a section of the manual and those that its steps link to, and checks the output.
func (d *deployment) section(name string) { d.sectionFrom(name, 0) }

// sectionFrom is like section, but skips the list items before the one with the number first.
func (d *deployment) sectionFrom(name string, first int) {
	d.t.Log("following", name)
	d.findPrimary()
	d.prepare(name)
	primary, standby := d.primary, d.standby
	for _, step := range stepsOf(d.pages, name) {
		switch {
		case step.number < first:
		case step.block == nil:
			d.sectionFrom(step.link, step.from)
			d.primary, d.standby = primary, standby
		default:
			d.block(step.block)
		}
	}
	if name == "failover#replace-the-witness" {
		d.witness, d.spareWitness = d.spareWitness, d.witness
	}
}

var restoreSource = regexp.MustCompile(`restore .*--(from|as) \S+`)

// withOptions adds the flags that the pages offer in their running text. The longer delay keeps a
// busy test host from causing a failover.
func (d *deployment) withOptions(text string) string {
	text = restoreSource.ReplaceAllString(text, "$0 "+d.restoreFlags)
	return strings.ReplaceAll(text, "understudy failover enable", "understudy failover enable --after 10s")
}

// block runs a code block. It checks the output, and that no more than one site is active then.
func (d *deployment) block(b *block) {
	d.t.Helper()
	compare(d.t, b, func(suffix string) string {
		return d.follow(b.language, d.withOptions(strings.TrimSpace(b.text))+suffix+"\n")
	})
	if d.active(d.primary) && d.active(d.standby) && d.active(d.primary) {
		d.t.Fatalf("both sites are active after\n%s", b.text)
	}
}

// sentToStandby lists the sections whose running text says to send their commands to the standby.
var sentToStandby = []string{"standby#drills", "standby#switchover", "standby#failover"}

// prepare does what a section's running text asks of the reader before the first code block.
func (d *deployment) prepare(section string) {
	switch section {
	case "by-hand#deploy-three-nodes":
		return
	case "by-hand#add-backups-a-standby-and-a-witness":
		d.startWitness(d.witness)
	case "by-hand#set-up-a-standby":
		d.provision(nodesOf(d.standby)...)
	case "operate#add-a-node":
		d.addFourthNode(d.primary)
	case "failover#replace-the-witness":
		d.startWitness(d.spareWitness)
	case "by-hand#rebuild-a-site-from-one-node":
		d.provision(d.primary+"2", d.primary+"3")
	case "by-hand#only-a-backup-is-left":
		d.provision(nodesOf(d.primary)...)
	}
	if slices.Contains(sentToStandby, section) {
		d.pointAt(d.standby + "1")
	} else {
		d.pointAt(d.primary + "1")
	}
}

// provision installs the certificates and settings on hosts of one site, and starts nothing.
func (d *deployment) provision(hosts ...string) {
	steps := stepsOf(d.pages, "by-hand#deploy-three-nodes")
	if d.run("[ ! -e witness-ca.crt ] || echo yes", localhost) != "" {
		steps = append(steps, stepsOf(d.pages, "by-hand#add-backups-a-standby-and-a-witness")...)
	}
	site := *d.sites
	if strings.HasPrefix(hosts[0], d.standby) {
		site.exchangeSites()
	}
	for _, step := range steps {
		if b := step.block; b != nil && hostComment.MatchString(b.text) && !startsService.MatchString(b.text) {
			site.followOn(hosts, b.language, b.text)
		}
	}
}

// addFourthNode follows the running text on adding a node.
func (d *deployment) addFourthNode(site string) {
	host := site + "4"
	d.run(fmt.Sprintf(`openssl req -x509 -newkey rsa:2048 -nodes -days 825 -subj /CN=%[1]s -CA ca.crt -CAkey ca.key \
		-addext subjectAltName=IP:%[1]s -addext basicConstraints=CA:FALSE -keyout %[1]s.key -out %[1]s.crt`, host), localhost)
	d.provision(host)
	d.configure(loopbackOf(host), "# add to the file\njoin: https://"+site+"1:15672\n")
	d.followOn([]string{host}, "sh", "sudo systemctl start understudy")
	d.pointAt(site + "1")
	d.await("understudy nodes list", regexp.MustCompile(`(?m)^4 .* running`).MatchString)
}

// pointAt points the command line at a node.
func (d *deployment) pointAt(host string) {
	d.run(fmt.Sprintf(`export UNDERSTUDY_ADMIN_URL=https://%[1]s:15672
		export UNDERSTUDY_AMQP_URL="amqps://admin:PASSWORD@%[1]s:5671/?cacertfile=$PWD/ca.crt"`, host), localhost)
}

// findPrimary exchanges the sites' roles if the standby has become the active site.
func (d *deployment) findPrimary() {
	if d.active(d.standby) {
		d.exchangeSites()
	}
}

// active reports whether the checklist's load balancer would send clients to a site.
func (d *deployment) active(site string) bool {
	client := http.Client{Timeout: harness.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	return slices.ContainsFunc(nodesOf(site), func(host string) bool {
		response, err := client.Get("http://" + loopbackOf(host) + ":" + d.ports["15692"] + "/health/active")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
}

// await repeats a command until the function accepts its output.
func (d *deployment) await(command string, accepts func(output string) bool) {
	d.t.Helper()
	harness.Eventually(d.t, func(context.Context) error {
		output := d.run(command+" 2>&1 || true", localhost)
		if accepts(output) {
			return nil
		}
		time.Sleep(pollInterval)
		return fmt.Errorf("%s prints\n%s", command, output)
	})
}

// awaitVoters waits until a site has three running voters.
func (d *deployment) awaitVoters(site string) {
	d.t.Helper()
	d.await("understudy nodes list --admin-url https://"+site+"1:15672", func(output string) bool {
		return strings.Count(squeeze(output), " voter running") == 3
	})
}

// send publishes a message that all later procedures must keep.
func (d *deployment) send() {
	d.t.Helper()
	d.pointAt(d.primary + "1")
	if len(d.sent) == 0 {
		d.run("understudy queues add orders", localhost)
	}
	message := fmt.Sprintf("order-%02d", len(d.sent)+1)
	d.run("understudy publish orders "+message, localhost)
	d.sent = append(d.sent, message)
}

// listMessages lists the queue with a count that exceeds the number of procedures, unlike the default.
const listMessages = "understudy queues messages orders --count 100"

// checkMessages checks that the primary has each message that was sent, once.
func (d *deployment) checkMessages() {
	d.t.Helper()
	d.pointAt(d.primary + "1")
	d.await(listMessages, d.listsAllMessages)
}

func (d *deployment) listsAllMessages(output string) bool {
	return !slices.ContainsFunc(d.sent, func(message string) bool { return strings.Count(output, message) != 1 })
}
