package simulation

import (
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestAnOperatorWithoutForce(t *testing.T) { Search(t, 3, operatorWithoutForce) }

// forcingFlag matches the flags by which an operator accepts a loss, or works on a stopped node's data.
var forcingFlag = regexp.MustCompile(`--(force|discard-missing|data)\b`)

var modeCommands = []string{"standby mode", "policies set"}

// setups are the documented ways to make a pair. Nil stands for an invitation.
var setups = []Link{nil, ByToken, byDeclaration}

// byDeclaration lists the sites in the settings, and leaves the mode and failover at their defaults.
func byDeclaration(w *World, first, second *Site) {
	secret := filepath.Join(w.t.TempDir(), "secret")
	w.Must("write the secret", os.WriteFile(secret, []byte(strings.Repeat("a secret ", 4)), 0o600))
	var listed []string
	for _, n := range w.Nodes() {
		listed = append(listed, n.Site.Name+"="+n.Name+linkPort)
	}
	for _, n := range w.Nodes() {
		n.Config.SiteName = n.Site.Name
		n.Config.Sites = strings.Join(listed, ",")
		n.Config.SitesSecretFile = secret
	}
	first.Start()
	second.Start()
}

// operatorWithoutForce is anyOperator for an operator who never forces anything. Whichever site is left as the primary
// must have every confirmed message.
func operatorWithoutForce(w *World) {
	r := repertoire{sizes: smallPairs, manual: 70, unforced: true, setup: setups[w.seed%uint64(len(setups))]}
	d := newDisaster(w, r)
	if w.seed%7 == 0 {
		d.restartReplacedPrimary()
		return
	}
	commands := pairSubcommands()
	if r.setup == nil { // further nodes get the settings of an invitation
		maps.Copy(commands, clusterSubcommands())
	}
	chosen := []string{"standby promote", "standby promote", "standby unpair", Pick(w.Random("mode"), modeCommands)}
	chosen = append(chosen, someOf(w, "commands", append(slices.Sorted(maps.Keys(commands)), outage), 5)...)
	chosen = append(chosen, Pick(w.Random("roles"), []string{"standby switchover", "standby rejoin", "standby forget", "failover disable"}))
	harms := []string{
		"stop a node", "stop a site", "isolate a site", "cut the sites", "cut the sites", "cut one direction", "stop the witness",
	}
	for round := range 2 + w.Random("rounds").IntN(2) {
		d.runRound(round*4+1, chosen, harms)
	}
	d.wait(2 * time.Second)
	d.repairAll()
	d.wait(10 * time.Second)
	d.ledger.stop()
	d.checkSingleWriter()
	if primary := d.activeNode(); primary != nil {
		_ = d.send(primary, http.MethodPost, "/api/link/standby/unpair", api.StandbyRemoval{Force: true}, nil) // deliveries may wait
		d.checkMessages(primary)
	}
}

// restartReplacedPrimary fails the run if a primary that needs no standby for its confirms, and that was replaced while
// it was down, confirms a message after its restart.
func (d *disasterRun) restartReplacedPrimary() {
	former, next := d.Sites[0], d.Sites[1].Nodes[0]
	d.Must("turn failover off", d.say(former.contact(), "failover disable"))
	d.Must("choose a mode", d.say(former.contact(), "policies set async"))
	d.stopSite(former, d.Random("stop"))
	d.Await("the standby is promoted", func() error { return d.say(next, "standby promote --force") })
	d.wait(Between(d.Random("absence"), time.Second, 3*time.Second))
	restarted := time.Now()
	d.repairAll()
	for time.Since(restarted) < 10*time.Second {
		if n := former.Nodes[0]; d.ledger.publish(n, queueVhost, 1, 16, 0) == nil {
			d.Errorf("%s has confirmed a message after its restart, although the promoted site was reachable", n.Name)
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}
