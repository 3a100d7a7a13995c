package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAnyOperator(t *testing.T) { Search(t, 3, anyOperator) }

// A repertoire is the selection from which a seed takes a few commands and mishaps.
type repertoire struct {
	commands, mishaps []string // nil selects all
	sizes             [][2]int // the numbers of nodes at the two sites

	// These are the shares of seeds, in percent, that begin without a standby or without automatic
	// failover, whose disks are too full to retain any log, and whose paths have little bandwidth.
	alone, manual, crowded, narrow int

	unforced bool // the operator gives no command with a forcingFlag
	setup    Link // starts both sites; nil stands for an invitation
}

var smallPairs = [][2]int{{1, 1}, {1, 1}, {1, 1}, {1, 1}, {1, 1}, {1, 1}, {3, 1}, {1, 3}}

// repertoires are the themes of TestAnyOperator. Each but "anything" keeps to features that meet.
var repertoires = map[string]repertoire{
	"anything": {sizes: append([][2]int{{3, 1}, {3, 3}}, smallPairs...), manual: 25, crowded: 25, narrow: 10},
	"roles": {
		commands: []string{"standby promote", "standby switchover", "standby rejoin", outage, hastyRemedy},
		mishaps:  []string{"stop a site", "isolate a site", "cut the sites", "destroy a site"},
		sizes:    smallPairs,
		manual:   25,
	},
	"restores": {
		commands: []string{"restore", "recover", "go-live", "backup set", "backup run", "failover claim", outage, hastyRemedy},
		mishaps:  []string{"stop a site", "isolate a site", "stop the witness", "destroy a site", "destroy the witness"},
		sizes:    smallPairs,
		manual:   25,
	},
	"vhosts": {
		commands: []string{"vhosts move", hastyRemedy},
		mishaps:  []string{"stop a site", "cut the sites", "destroy a site"},
		sizes:    smallPairs[:1],
		manual:   60,
		crowded:  75,
		narrow:   100,
	},
	"replicas": {
		commands: []string{"groups move"},
		mishaps:  []string{"stop a node"},
		sizes:    [][2]int{{3, 1}},
		alone:    80,
		narrow:   100,
	},
}

// themeOfSeed lists the themes in the order in which seeds take them.
var themeOfSeed = []string{"anything", "roles", "restores", "anything", "vhosts", "roles", "anything", "replicas"}

// anyOperator is the scenario in which an operator gives any command at any moment, while nodes,
// sites and the witness fail or are destroyed. The printed remedies must then lead to a protected
// pair, which must have every message whose loss the product has not announced.
func anyOperator(w *World) {
	theme := *themeFlag
	if theme == "" {
		theme = themeOfSeed[w.seed%uint64(len(themeOfSeed))]
	}
	r, known := repertoires[theme]
	if !known {
		w.Must("choose the theme", fmt.Errorf("the themes are %v", slices.Sorted(maps.Keys(repertoires))))
	}
	w.Eventf("theme: %s", theme)
	d := newDisaster(w, r)
	commands := selection(w, "commands", r.commands, inventedCommands(), 7)
	harms := selection(w, "mishaps", r.mishaps, slices.Sorted(maps.Keys(mishaps)), 5)
	for round := range 2 + w.Random("rounds").IntN(3) {
		d.runRound(round*4+1, commands, harms)
	}
	d.repairAll()
	d.crowded.Store(false)
	d.widenPaths()
	primary := d.followRemedies()
	d.ledger.stop()
	d.checkSingleWriter()
	if primary != nil {
		d.checkMessages(primary)
	}
	if d.promises != nil {
		d.promises.Finish()
	}
}

// selection returns a theme's names, or else a few of all names.
func selection(w *World, purpose string, ofTheme, all []string, limit int) []string {
	if ofTheme != nil {
		return ofTheme
	}
	return append(someOf(w, purpose, slices.Clone(all), limit), Pick(w.Random("last of the "+purpose), all))
}

// runRound gives a command, lets a mishap strike while that takes effect, and gives two more
// commands. Some faults end between these steps, which are numbered from first.
func (d *disasterRun) runRound(first int, commands, harms []string) {
	var shownAt string // the route that shows the progress of the last command
	for number := first; number < first+4; number++ {
		random := d.Random(fmt.Sprint("step ", number))
		switch {
		case !stepSelected(number):
		case number != first+1:
			name := Pick(random, commands)
			d.Eventf(stepFormat, number, name)
			shownAt = d.invent(name, random)
		case random.IntN(8) > 0:
			d.awaitChange(shownAt, random)
			name := Pick(random, harms)
			d.Eventf(stepFormat, number, name)
			d.strike(name, random)
		}
		if number > first {
			d.pauseAndRepair(d.Random(fmt.Sprint("pause after step ", number)))
		}
	}
}

// pauseAndRepair waits for a random time, and sometimes ends the faults that can end.
func (d *disasterRun) pauseAndRepair(random *rand.Rand) {
	limit := Pick(random, []time.Duration{50 * time.Millisecond, time.Second, 4 * time.Second, 12 * time.Second})
	d.wait(Between(random, limit/2, limit))
	if random.IntN(3) == 0 {
		d.repairAll()
		d.wait(Between(random, 0, 2*time.Second>>random.IntN(6)))
	}
}

// stateFields matches the fields of a response that name a state.
var stateFields = regexp.MustCompile(`"(role|cluster|source|fenced|step|waiting)":("[^"]*"|\w+)`)

// awaitChange returns just after one of the next changes of the state that a route shows at either
// site, because a guard is most likely to lapse between two states. The command itself counts as the
// first change. It gives up after two seconds without a change.
func (d *disasterRun) awaitChange(path string, random *rand.Rand) {
	if path == "" {
		d.wait(Between(random, 0, 2*time.Second))
		return
	}
	if random.IntN(5) == 0 {
		return
	}
	read := func() (state string) {
		for _, s := range d.Sites {
			if nodes := d.up(s.Nodes); len(nodes) > 0 {
				_, text, _ := nodes[0].getText(path) // a failure is a state too
				state += strings.Join(stateFields.FindAllString(text, 4), ",") + ";"
			}
		}
		return state
	}
	last, changed := read(), time.Now()
	for time.Since(changed) < 2*time.Second {
		time.Sleep(20*time.Millisecond + time.Since(changed)/10)
		state := read()
		if state == last {
			continue
		}
		if random.IntN(3) == 0 {
			return
		}
		last, changed = state, time.Now()
	}
}
