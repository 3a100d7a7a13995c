package manual

import (
	"slices"
	"strings"
	"testing"
)

// deploymentPages are the pages of the manual whose commands need a deployment of several hosts.
var deploymentPages = []string{"declared", "by-hand", "production", "backup", "standby", "failover", "disaster"}

// basicProcedures take a message through a backup, a restore, a switchover, a failback and a manual
// failover. They need no witness.
var basicProcedures = []procedure{
	{name: "deploy", sections: []string{"by-hand#deploy-three-nodes"}, then: (*deployment).send},
	{name: "add tokens", sections: []string{"by-hand#tokens-and-certificates"}},
	{name: "back up", sections: []string{"by-hand#back-up", "backup#back-up", "backup#take-a-single-backup"}},
	{name: "restore", sections: []string{"by-hand#restore-a-cluster"}},
	{name: "end the backups", sections: []string{"by-hand#turn-automatic-backups-off"}},
	{name: "add a standby", sections: []string{"by-hand#set-up-a-standby"}, then: func(d *deployment) { d.awaitVoters(d.standby) }},
	{name: "drill", sections: []string{"by-hand#set-the-replication-mode", "standby#drills"}},
	{name: "switch over", sections: []string{"standby#switchover", "standby#failback"}},
	{
		name: "fail over",
		given: func(d *deployment) {
			d.pointAt(d.standby + "1")
			d.await("understudy standby status", func(output string) bool {
				return strings.HasPrefix(output, "ready") && !strings.Contains(output, "needs --force")
			})
			d.crash(nodesOf(d.primary)...)
		},
		sections: []string{"standby#failover"},
		then:     (*deployment).checkMessages,
	},
}

// Only the build tag interop runs the procedures of the full deployment. This test runs always, so
// that a new code block cannot be left out, and checks the flags of their commands.
func TestAProcedureFollowsEveryBlockForSeveralHosts(t *testing.T) {
	all, err := pages()
	if err != nil {
		t.Fatal(err)
	}
	basic := blocksOf(t, all, basicProcedures)
	declared := procedure{sections: []string{declaredPair, changes, httpClients}}
	full := blocksOf(t, all, append([]procedure{fullDeployment, declared}, fullProcedures...))
	for name, p := range all {
		for _, b := range p.blocks {
			switch {
			case basic[b], !slices.Contains(deploymentPages, name) && !hostComment.MatchString(b.text):
			case full[b], lookup(elsewhere, b) != "":
				tryFlags(t, b.text)
			default:
				t.Errorf("no procedure follows %s#%s", name, b.section)
			}
		}
	}
}

// blocksOf returns the code blocks that procedures reach.
func blocksOf(t *testing.T, all map[string]*page, procedures []procedure) map[*block]bool {
	reached := map[*block]bool{}
	var visit func(section string)
	visit = func(section string) {
		for _, step := range stepsOf(all, section) {
			if step.block == nil {
				visit(step.link)
			} else {
				reached[step.block] = true
			}
		}
	}
	for _, p := range procedures {
		for _, section := range p.sections {
			if len(stepsOf(all, section)) == 0 {
				t.Errorf("%s has no steps", section)
			}
			visit(section)
		}
	}
	return reached
}
