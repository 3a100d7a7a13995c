package manual

import (
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/harness"
)

// deploymentPages are the pages of the manual whose commands build on each other, and so run in one
// test.
var deploymentPages = []string{"production", "backup", "standby"}

// deployment runs the commands in sections of the deploymentPages.
type deployment struct {
	*sites
	t     *testing.T
	pages map[string]*page
	done  map[*block]bool
}

// deploy takes one message through a backup, a restore, a switchover, a failback and a failover.
func deploy(t *testing.T, all map[string]*page) {
	s := &sites{shell: newShell(t, 5*harness.Patience), settings: map[string]map[string]string{}, primary: firstSite, standby: secondSite}
	d := &deployment{s, t, all, map[*block]bool{}}
	d.section("production", "Deploy three nodes")
	d.follow("sh", "export UNDERSTUDY_AMQP_URL=amqp://admin:PASSWORD@10.0.0.1:5672/\nunderstudy queues add orders\nunderstudy publish orders book")
	d.section("standby", "Tokens and certificates")
	d.section("backup", "Back up")
	d.section("backup", "Take a single backup")
	d.section("backup", "Restore")
	d.section("backup", "Turn automatic backups off")

	d.exchangeSites() // "Prepare them in the same way, but do not start them."
	for _, b := range d.blocks("production", "Deploy three nodes") {
		if d.hostsOf(b.text) != nil && !strings.Contains(b.text, "systemctl") {
			d.follow(b.language, b.text)
		}
	}
	d.exchangeSites()
	d.section("standby", "Set up a standby")
	d.section("standby", "Synchronous replication")
	d.section("standby", "Drills")
	d.section("standby", "Switchover")

	d.section("standby", "Failback")
	d.exchangeSites()
	d.follow("sh", "export UNDERSTUDY_ADMIN_URL=https://10.0.1.1:15672") // the rejoined standby

	d.follow("sh", "# on each node\nsystemctl kill")
	d.section("standby", "Failover")
	if got := d.run("understudy get orders", localhost); got != "book\n" {
		t.Errorf("in the end the queue has %q", got)
	}
	for _, name := range deploymentPages {
		for _, b := range all[name].blocks {
			if lookup(elsewhere, b) != "" {
				tryFlags(t, b.text)
			} else if !d.done[b] {
				t.Errorf("nothing follows the section %q of %s", b.section, name)
			}
		}
	}
}

func (d *deployment) exchangeSites() { d.primary, d.standby = d.standby, d.primary }

func (d *deployment) blocks(name, heading string) []*block {
	blocks := slices.DeleteFunc(slices.Clone(d.pages[name].blocks), func(b *block) bool { return b.section != heading })
	if len(blocks) == 0 {
		d.t.Fatalf("%s has no commands under %q", name, heading)
	}
	return blocks
}

// section runs the code blocks under a heading of the manual, and checks their output.
func (d *deployment) section(name, heading string) {
	for _, b := range d.blocks(name, heading) {
		d.done[b] = true
		compare(d.t, b, func(suffix string) string {
			// Swapping the two sites' addresses a second time restores those that the manual shows.
			return d.cast(d.follow(b.language, strings.TrimSpace(b.text)+suffix+"\n"))
		})
	}
}
